package read

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// maxOpenLogs limits the segments that a RecordReader keeps open.
const maxOpenLogs = 4

// RecordReader reads records by physical offset. It keeps the segment list and the last used segments between calls.
type RecordReader struct {
	dir  *Dir
	segs []derive.Segment
	logs []*LogFile // the most recently used comes last
	kept keptReader
}

// RecordReader returns a new reader. Close it when done.
func (d *Dir) RecordReader() RecordReader { return RecordReader{dir: d, kept: keptReader{dir: d}} }

// Read is like [Dir.RecordAt], but the record is valid only until the next call.
func (l *RecordReader) Read(off int64, report func(finding.Finding)) (LogRecord, bool, error) {
	if r, ok, done, err := l.dir.pushdown.recordAt(off, &l.kept, report); done {
		return r, ok, err
	}
	file, err := l.logAt(off)
	if err != nil {
		return LogRecord{}, false, err
	}
	if file != nil {
		return file.recordAt(off, report)
	}
	if off >= KeptEnd(l.segs) {
		return LogRecord{}, false, nil
	}
	return l.kept.at(off, report)
}

// At returns the intact record at a physical offset, or nil. The record is valid until the next call.
func (l *RecordReader) At(off int64) (*commitlog.Record, error) {
	r, ok, err := l.Read(off, finding.Ignore)
	if err != nil || !ok || r.Damaged != "" || r.PhysicalOffset != off {
		return nil, err
	}
	return &r.Record, nil
}

// Bytes reads size bytes at a physical offset into buf, which it grows if needed. It does not read ahead. The result is
// shorter if the bytes cannot be read or do not lie in one segment.
func (l *RecordReader) Bytes(buf []byte, off int64, size int32) []byte {
	file, _ := l.logAt(off)
	if file == nil || off+int64(size) > file.Segment.End() {
		return buf[:0]
	}
	buf = slices.Grow(buf[:0], int(size))[:size]
	n, _ := file.f.ReadAt(buf, off-file.Segment.Start)
	return buf[:n]
}

// Refresh lists the segments again. If that fails, the next read returns the error.
func (l *RecordReader) Refresh() { l.segs, _ = l.dir.LogSegments(finding.Ignore) }

// Start returns the physical offset at which the log begins. It is known after the first read.
func (l *RecordReader) Start() int64 { return storefs.StartOf(l.segs) }

// Close closes the open segments. A later read opens them again.
func (l *RecordReader) Close() {
	for _, file := range l.logs {
		file.close()
	}
	l.logs = nil
	l.kept.close()
}

// mayBeInNewSegment reports whether a writer may have created a segment for a physical offset since the segments were listed.
func (l *RecordReader) mayBeInNewSegment(off int64) bool {
	if len(l.segs) == 0 {
		return true
	}
	last := l.segs[len(l.segs)-1]
	return off >= last.End() && off-last.End() <= last.Length
}

// logAt returns the open segment that contains a physical offset, or nil.
func (l *RecordReader) logAt(off int64) (*LogFile, error) {
	for i, file := range l.logs {
		if file.Segment.Start <= off && off < file.Segment.End() {
			l.logs = append(slices.Delete(l.logs, i, i+1), file)
			return file, nil
		}
	}
	n, ok := storefs.SegmentOf(l.segs, off)
	if !ok && l.mayBeInNewSegment(off) {
		segs, err := l.dir.LogSegments(finding.Ignore)
		if err != nil {
			return nil, err
		}
		l.segs = segs
		n, ok = storefs.SegmentOf(l.segs, off)
	}
	if !ok {
		return nil, nil
	}
	file, err := l.dir.openLog(l.segs[n])
	if errors.Is(err, fs.ErrNotExist) {
		l.Refresh() // it was removed meanwhile
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if len(l.logs) == maxOpenLogs {
		l.logs[0].close()
		l.logs = l.logs[1:]
	}
	l.logs = append(l.logs, file)
	return file, nil
}
