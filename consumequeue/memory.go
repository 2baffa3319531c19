package consumequeue

import (
	"fmt"
	"slices"
)

// InMemory runs change on a read-only table. Meanwhile [Table.Ensure], [Queue.Append], [Queue.AppendAfterGap], [Queue.Set],
// [Queue.Resume] and [Queue.TruncateAfter] work without touching a file, and readers see the result afterwards. Each changed unit
// takes 20 bytes of memory, as does each later one. Nobody else may use the table during the call.
func (t *Table) InMemory(change func() error) error {
	t.inMemory = true
	defer func() { t.inMemory = false }()
	return change()
}

// overlay replaces the end of a read-only queue.
type overlay struct {
	filesEnd int64 // the files count only before this queue offset
	from     int64 // queue offset of the first unit here; the offsets from filesEnd to this one have no unit
	units    []byte
}

// covers reports whether the overlay decides about a queue offset. The overlay may be nil.
func (o *overlay) covers(index int64) bool { return o != nil && index >= o.filesEnd }

// inFiles limits the bytes of the units from a queue offset on to those that the files decide. The overlay may be nil.
func (o *overlay) inFiles(from int64, b []byte) []byte {
	if o == nil {
		return b
	}
	return b[:min(int64(len(b)), (o.filesEnd-from)*UnitSize)]
}

// overlaid returns the bytes of the units from a queue offset on, which the overlay covers.
func (q *Queue) overlaid(index int64) ([]byte, error) {
	o := q.overlay
	if index < o.from || index-o.from >= int64(len(o.units)/UnitSize) {
		return nil, q.outOfRange(index)
	}
	return o.units[(index-o.from)*UnitSize:], nil
}

// appendInMemory is AppendAfterGap for an index at or after the end.
func (q *Queue) appendInMemory(index int64, filler, u Unit) error {
	end := q.max.Load()
	if q.overlay == nil {
		q.overlay = &overlay{filesEnd: end, from: end}
		q.edges.Store(nil)
	}
	o := q.overlay
	switch {
	case q.min.Load() >= end && index > end: // no units
		o.from, o.units = index, nil
		q.min.Store(index)
	case index-end > q.table.opts.MaxHole:
		return fmt.Errorf("%w: queue %s/%d: unit %d, end %d", ErrHole, q.topic, q.id, index, end)
	default:
		for range index - end {
			o.units = filler.AppendTo(o.units)
		}
	}
	o.units = u.AppendTo(o.units)
	q.max.Store(index + 1)
	return nil
}

// setInMemory is Set for an index before the end. It moves the units from there on into the overlay.
func (q *Queue) setInMemory(index int64, u Unit) error {
	o := q.overlay
	if o == nil {
		o = &overlay{filesEnd: q.max.Load(), from: q.max.Load()}
	}
	if index < o.filesEnd && o.from == o.filesEnd {
		moved := make([]byte, (o.filesEnd-index)*UnitSize)
		if err := q.ReadRaw(index, moved); err != nil {
			return err
		}
		o.filesEnd, o.from, o.units = index, index, slices.Concat(moved, o.units)
	}
	q.overlay = o
	q.edges.Store(nil)
	b, err := q.overlaid(index)
	if err == nil {
		u.put(b)
	}
	return err
}

// truncateInMemory makes index, which is not after the end, the end of the queue.
func (q *Queue) truncateInMemory(index int64) {
	if o := q.overlay; o != nil && index >= o.from {
		o.units = o.units[:(index-o.from)*UnitSize]
	} else if o != nil {
		*o = overlay{filesEnd: min(o.filesEnd, index), from: index}
	} else {
		q.overlay = &overlay{filesEnd: index, from: index}
	}
	q.edges.Store(nil)
	q.max.Store(index)
	q.min.Store(min(q.min.Load(), index))
}

// lastOverlaid is lastReal for the units of the overlay.
func (q *Queue) lastOverlaid(first, end int64) (Unit, bool) {
	o := q.overlay
	for at := min(end, o.from+int64(len(o.units)/UnitSize)) - 1; at >= max(first, o.from); at-- {
		if u := decode(o.units[(at-o.from)*UnitSize:]); u.real() {
			return u, true
		}
	}
	return Unit{}, false
}
