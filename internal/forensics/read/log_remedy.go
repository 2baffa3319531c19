package read

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// SegmentRemedy returns the remedy for a segment that only has the wrong name or is too long. Otherwise it returns the zero value.
func (d *Dir) SegmentRemedy(f finding.Finding, segs []derive.Segment) remedy.Remedy {
	if start, ok := derive.RenamedSegment(f.File); ok && !slices.ContainsFunc(segs, func(s derive.Segment) bool { return s.Start == start }) {
		return remedy.Remedy{Reason: "it is named after a segment that the log lacks", Action: remedy.RepairSegment, Task: remedy.RenameSegment}
	}
	if i := slices.IndexFunc(segs, func(s derive.Segment) bool { return s.File == f.File }); i >= 0 {
		if task := d.shorteningTask(segs[i], d.logSize(segs)); task != "" {
			return remedy.Remedy{Reason: "the file is longer than a segment, so no broker starts", Action: remedy.RepairSegment, Task: task}
		}
	}
	return remedy.Remedy{}
}

// shorteningTask returns how to shorten a segment to size bytes without losing a record, or "" if there is no such way.
func (d *Dir) shorteningTask(s derive.Segment, size int64) string {
	if size <= 0 || s.Length <= size || s.Start%size != 0 {
		return ""
	}
	l, err := d.openLog(s)
	if err != nil { // the check reports what cannot be read
		return ""
	}
	defer l.close()
	// A whole segment ends with unused space. Otherwise inserted bytes may have pushed records past the size.
	var tail [commitlog.MinRecordSize]byte
	_, err = l.f.ReadAt(tail[:], size-int64(len(tail)))
	if err != nil {
		return ""
	}
	endsUnused := mappedfile.AllZero(tail[:]) || derive.ReadLogEnd(d.Mapped(), s.File).Blank == size
	if !endsUnused {
		return ""
	}
	first := "stop the broker and copy " + s.File + " to a place outside the store; then "
	l.SeekTo(s.Start + size)
	if l.Next() || l.SkipToRecord() {
		return fmt.Sprintf("%ssplit it into files of %d bytes, because it holds later segments too; name each by its offset, the second %s, "+
			"and overwrite no other segment", first, size, mappedfile.SegmentName(s.Start+size))
	}
	return fmt.Sprintf("%scut it to size, in its folder: truncate -s %d %s", first, size, path.Base(s.File))
}

// MisnamedSegments returns the remedies for the segments whose first record states another place, which no segment has.
// The keys are the files.
func (d *Dir) MisnamedSegments(segs []derive.Segment) map[string]remedy.Remedy {
	remedies := map[string]remedy.Remedy{}
	for _, s := range segs {
		l, err := d.openLog(s)
		if err != nil { // the check reports what cannot be read
			continue
		}
		start, misplaced := l.statedStart()
		l.close()
		if misplaced && start >= 0 && start%s.Length == 0 && !slices.ContainsFunc(segs, func(o derive.Segment) bool { return o.Start == start }) {
			remedies[s.File] = remedy.Remedy{
				Reason: "by its records, a file of the log has the wrong name", Action: remedy.RepairSegment,
				Task: "stop the broker and rename " + path.Base(s.File) + " to " + mappedfile.SegmentName(start) + ", in its folder",
			}
		}
	}
	return remedies
}

// statedStart returns the physical offset in the first record of a file, if that differs from the file's name. No checksum
// covers the field, so the next record must not fit the name either.
func (l *LogFile) statedStart() (start int64, misplaced bool) {
	if l.Next() || !errors.Is(l.Err(), commitlog.ErrPlace) {
		return 0, false
	}
	const physicalAt = 28
	var b [physicalAt + 8]byte
	if _, err := l.f.ReadAt(b[:], 0); err != nil {
		return 0, false
	}
	l.SeekTo(l.Segment.Start + int64(binary.BigEndian.Uint32(b[:])))
	return int64(binary.BigEndian.Uint64(b[physicalAt:])), !l.Next()
}
