package consumequeue

import (
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// fillChunk is how many fillers are written at a time.
const fillChunk = 3276

// Append writes u at the queue offset index:
//
//   - at the end of the queue, the unit is appended;
//   - before the end, nothing happens if the same unit is there, so that records can be dispatched again. If another unit is there,
//     the error is a [*MismatchError]; if no file holds the offset any more, [mappedfile.ErrOutOfRange];
//   - after the end of a queue that has units, the units between become fillers. If there would be more than Options.MaxHole
//     of them, the error is [ErrHole];
//   - in a queue without units, at any offset: the first file is the one that holds index, the units before index in that file become
//     fillers, and the queue's first offset is index.
//
// If the disk is full, the error matches syscall.ENOSPC and u is not written; it can be appended again later. After a
// failed sync, Append returns the error of that sync. It does not allocate if the file is mapped.
//
// The fillers are plain ones. For a queue that RocketMQ will read, choose them with [Queue.AppendAfterGap].
func (q *Queue) Append(index int64, u Unit) error { return q.AppendAfterGap(index, Filler(), u) }

// AppendAfterGap is [Queue.Append] with the given filler for the queue offsets before index that have no unit.
func (q *Queue) AppendAfterGap(index int64, filler, u Unit) error {
	if err := q.load(); err != nil {
		return err
	}
	if q.table.opts.ReadOnly && !q.table.inMemory {
		return q.fail(index, mappedfile.ErrReadOnly)
	}
	if index < 0 || index > math.MaxInt64/UnitSize-1 {
		return q.outOfRange(index)
	}
	end := q.max.Load()
	if index < end {
		return q.compare(index, u)
	}
	if q.table.opts.ReadOnly {
		return q.appendInMemory(index, filler, u)
	}
	if q.short {
		if err := q.repairAndLog(); err != nil {
			return err
		}
	}
	if index > q.max.Load() || !q.files { // the repair may have moved the end
		if err := q.fillTo(index, filler); err != nil {
			return err
		}
	}
	u.put(q.scratch[:])
	if err := q.appendBytes(q.scratch[:]); err != nil {
		return q.fail(index, err)
	}
	q.max.Store(index + 1)
	q.markGrown()
	q.markDirty()
	return nil
}

// AppendRun is Append for units with consecutive queue offsets from index on, which must be the end of a queue that has
// units. b holds them in the form of [Unit.AppendTo]. After an error, the first units may have been written; [Queue.Bounds]
// tells how many.
func (q *Queue) AppendRun(index int64, b []byte) error {
	if err := q.load(); err != nil {
		return err
	}
	if q.table.opts.ReadOnly {
		return q.fail(index, mappedfile.ErrReadOnly)
	}
	if len(b)%UnitSize != 0 || index != q.max.Load() || index <= q.min.Load() || index+int64(len(b)/UnitSize) > math.MaxInt64/UnitSize {
		return q.outOfRange(index)
	}
	if q.short {
		if err := q.repairAndLog(); err != nil {
			return err
		}
	}
	if err := q.appendUnits(index, b); err != nil {
		return q.fail(index, err)
	}
	return nil
}

// appendUnits writes whole units at index, which is the end, and continues in new files. After an error, the first units
// may have been written.
func (q *Queue) appendUnits(index int64, b []byte) error {
	for len(b) > 0 {
		n := min(int64(len(b)), q.segs.Remaining()/UnitSize*UnitSize)
		if err := q.appendBytes(b[:n]); err != nil {
			return err
		}
		b = b[n:]
		index += n / UnitSize
		q.max.Store(index)
		q.markGrown()
		q.markDirty() // after the bytes are written, because a sync before that would remove the mark
	}
	return nil
}

// appendBytes appends bytes to the segments.
func (q *Queue) appendBytes(b []byte) error {
	_, err := q.segs.Append(b)
	if !q.files { // also after a failure, because the file may exist
		q.files = len(q.segs.Segments()) > 0
	}
	return err
}

// compare is Append for an offset that has a unit already.
func (q *Queue) compare(index int64, want Unit) error {
	have, err := q.unit(index)
	if err != nil {
		return err
	}
	if have != want {
		return &MismatchError{topic: q.topic, id: q.id, index: index, have: have, want: want}
	}
	return nil
}

// fillTo makes index the end of the queue and writes fillers before it.
func (q *Queue) fillTo(index int64, filler Unit) error {
	end := q.max.Load()
	perSegment := q.segs.SegmentSize() / UnitSize
	first := index - index%perSegment // first unit of the segment that holds index
	gap := index - end
	if q.min.Load() >= end { // no units
		gap = 0
		if err := q.beginAt(first); err != nil {
			return q.fail(index, err)
		}
		q.min.Store(index)
		end = max(q.max.Load(), first)
	}
	if gap > q.table.opts.MaxHole {
		return fmt.Errorf("%w: queue %s/%d: unit %d, end %d", ErrHole, q.topic, q.id, index, end)
	}
	if gap > 0 {
		q.table.opts.Logger.Warn("queue offsets were skipped, the units are filled",
			"topic", q.topic, "queue", q.id, "from", end, "to", index)
	}
	if err := q.fill(end, index, filler); err != nil {
		return q.fail(index, err)
	}
	return nil
}

// beginAt makes a queue without units end in the segment that starts at unit first. It does not change that segment's
// bytes.
func (q *Queue) beginAt(first int64) error {
	if q.files && q.max.Load() >= first {
		return nil // it is there already
	}
	q.edges.Store(nil)
	if q.files { // the other segments have no units
		err := q.segs.Clear(first * UnitSize)
		q.files = len(q.segs.Segments()) > 0
		if err != nil {
			return err
		}
	}
	if err := q.segs.Begin(first * UnitSize); err != nil {
		return err
	}
	q.max.Store(first)
	return nil
}

// fill appends fillers from end up to index.
func (q *Queue) fill(end, index int64, filler Unit) error {
	if end >= index {
		return nil
	}
	b := make([]byte, 0, min(index-end, fillChunk)*UnitSize)
	for len(b) < cap(b) {
		b = filler.AppendTo(b)
	}
	for end < index {
		n := min(index-end, fillChunk)
		if err := q.appendUnits(end, b[:n*UnitSize]); err != nil {
			return err
		}
		end += n
	}
	return nil
}

// Set overwrites the unit at a queue offset in place. Nobody may read that unit at the same time. If no file holds the
// offset, or it is not before the end, the error is [mappedfile.ErrOutOfRange].
func (q *Queue) Set(index int64, u Unit) error {
	if err := q.load(); err != nil {
		return err
	}
	if q.table.opts.ReadOnly && !q.table.inMemory {
		return q.fail(index, mappedfile.ErrReadOnly)
	}
	if index < 0 || index >= q.max.Load() {
		return q.outOfRange(index)
	}
	if q.table.opts.ReadOnly {
		return q.setInMemory(index, u)
	}
	q.edges.Store(nil)
	u.put(q.scratch[:])
	if err := q.segs.WriteAt(q.scratch[:], index*UnitSize); err != nil {
		return q.fail(index, err)
	}
	q.patched.Store(true)
	q.markDirty()
	return nil
}
