package inspect

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// maxOpenLogs limits the segments that a recordReader keeps open.
const maxOpenLogs = 4

// recordReader reads records by physical offset. It keeps the segment list and the last used segments between calls.
type recordReader struct {
	dir  *Dir
	segs []Segment
	logs []*logFile // the most recently used comes last
}

// read is like [Dir.RecordAt], but the record is valid only until the next call.
func (l *recordReader) read(off int64, report func(Finding)) (LogRecord, bool, error) {
	file, err := l.logAt(off)
	if file == nil || err != nil {
		return LogRecord{}, false, err
	}
	return file.recordAt(off, report)
}

// at returns the intact record at a physical offset, or nil. The record is valid until the next call.
func (l *recordReader) at(off int64) (*commitlog.Record, error) {
	r, ok, err := l.read(off, func(Finding) {})
	if err != nil || !ok || r.Damaged != "" || r.PhysicalOffset != off {
		return nil, err
	}
	return &r.Record, nil
}

// start returns the physical offset at which the log begins. It is known after the first read.
func (l *recordReader) start() int64 {
	if len(l.segs) == 0 {
		return 0
	}
	return l.segs[0].Start
}

func (l *recordReader) close() {
	for _, file := range l.logs {
		file.f.close()
	}
	l.logs = nil
}

// logAt returns the open segment that contains a physical offset, or nil.
func (l *recordReader) logAt(off int64) (*logFile, error) {
	for i, file := range l.logs {
		if file.seg.Start <= off && off < file.seg.End() {
			l.logs = append(slices.Delete(l.logs, i, i+1), file)
			return file, nil
		}
	}
	n, ok := segmentOf(l.segs, off)
	if last := len(l.segs) - 1; last < 0 || !ok && off >= l.segs[last].End() && off-l.segs[last].End() <= l.segs[last].Length { // possibly a new segment
		segs, err := l.dir.segmentsIn(commitLogDir, func(Finding) {})
		if err != nil {
			return nil, err
		}
		l.segs = segs
		n, ok = segmentOf(l.segs, off)
	}
	if !ok {
		return nil, nil
	}
	file, err := l.dir.openLog(l.segs[n])
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // removed meanwhile
	}
	if err != nil {
		return nil, err
	}
	if len(l.logs) == maxOpenLogs {
		l.logs[0].f.close()
		l.logs = l.logs[1:]
	}
	l.logs = append(l.logs, file)
	return file, nil
}

// clone returns a copy that stays valid after the next read.
func (r *LogRecord) clone() LogRecord {
	k := *r
	k.Body, k.Topic, k.Properties = bytes.Clone(r.Body), bytes.Clone(r.Topic), bytes.Clone(r.Properties)
	return k
}

// place returns the record's segment and its offset in that file.
func (r *LogRecord) place() (file string, offset int64) {
	if r.Archive != "" {
		return r.File, r.FileOffset
	}
	start, _ := mappedfile.ParseSegmentName(path.Base(r.File))
	return r.File, r.PhysicalOffset - start
}
