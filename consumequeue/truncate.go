package consumequeue

import (
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// TruncateAfter durably removes the unit at index and all later ones, so that index is the end of the queue. It writes zeros over
// those units and all bytes after them, removes their files, and makes that durable before it returns. An index after the end
// counts as the end; an index in a gap between files counts as the start of the gap. If the first file starts at index, that file
// stays without units, because its name preserves the queue's offsets.
func (q *Queue) TruncateAfter(index int64) error {
	if err := q.load(); err != nil {
		return err
	}
	if q.table.opts.ReadOnly && !q.table.inMemory {
		return q.fail(index, mappedfile.ErrReadOnly)
	}
	if index < 0 {
		return q.outOfRange(index)
	}
	if q.table.opts.ReadOnly {
		q.truncateInMemory(min(index, q.max.Load()))
		return nil
	}
	if q.short {
		if err := q.repairAndLog(); err != nil {
			return err
		}
	}
	index = q.endBeforeGap(min(index, q.max.Load()))
	q.edges.Store(nil)
	q.max.Store(index)
	if q.min.Load() > index {
		q.min.Store(index)
	}
	if err := q.cutSegments(index * UnitSize); err != nil {
		return q.fail(index, fmt.Errorf("truncate: %w", err))
	}
	q.files = len(q.segs.Segments()) > 0
	return nil
}

// endBeforeGap returns index, or the end of the file before the gap that contains index.
func (q *Queue) endBeforeGap(index int64) int64 {
	for _, s := range slices.Backward(q.segs.Segments()) {
		if s.Start < index*UnitSize {
			return min(index, (s.Start+s.Length)/UnitSize)
		}
	}
	return index
}

// cutSegments removes everything from byte off on.
func (q *Queue) cutSegments(off int64) error {
	segments := q.segs.Segments()
	if len(segments) == 0 {
		return nil
	}
	first := segments[0]
	if off != first.Start || off == 0 || first.Length < UnitSize {
		return q.segs.TruncateAfter(max(off, first.Start))
	}
	// Keep the file: cut after its first unit, and write zeros over that one.
	clear(q.scratch[:])
	for _, step := range []func() error{
		func() error { return q.segs.SetEnd(max(q.segs.Written(), off+UnitSize)) },
		func() error { return q.segs.TruncateAfter(off + UnitSize) },
		func() error { return q.segs.WriteAt(q.scratch[:], off) },
		func() error { return q.segs.Sync(0) },
		func() error { return q.segs.SetEnd(off) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// repair corrects the lengths of files after a crash or an interrupted copy: it extends a short last file with zeros and
// removes an empty one. It returns what it changed. Append and TruncateAfter call it when necessary; [Table.Notices] lists
// such files.
func (q *Queue) repair() ([]mappedfile.Notice, error) {
	if q.table.opts.ReadOnly {
		return nil, fmt.Errorf("repair queue %s/%d: %w", q.topic, q.id, mappedfile.ErrReadOnly)
	}
	if !q.short {
		return nil, nil
	}
	if err := q.load(); err != nil {
		return nil, err
	}
	notices, err := q.segs.Repair()
	if err == nil { // zeros, if the file was cut inside a unit
		end := q.endBeforeGap(q.max.Load()) // the removed file may have followed a gap
		q.max.Store(end)
		q.min.Store(min(q.min.Load(), end))
		err = q.cutSegments(end * UnitSize)
	}
	if err != nil {
		return notices, fmt.Errorf("repair queue %s/%d: %w", q.topic, q.id, err)
	}
	q.short, q.files = false, len(q.segs.Segments()) > 0
	return notices, nil
}

// repairAndLog repairs the files and logs the changes.
func (q *Queue) repairAndLog() error {
	notices, err := q.repair()
	for _, n := range notices {
		q.table.opts.Logger.Warn("repaired a queue", "file", n.File, "text", n.Text)
	}
	return err
}
