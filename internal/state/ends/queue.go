package ends

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Set makes a queue continue at next, or after its last unit if that is later. Nobody may put meanwhile.
func Set(q *consumequeue.Queue, next int64) {
	_, end := q.Bounds()
	q.SetNext(max(end, next))
	if next <= end {
		next = 0 // a later cut may shorten the queue
	}
	q.Reserve(next)
}

// Of returns the end that readers see, for a queue whose readable messages end at stored. The queue may be nil.
func Of(q *consumequeue.Queue, stored int64) int64 {
	if q == nil {
		return stored
	}
	return max(stored, q.Reserved())
}

// Assigned returns the queue offset of the next put. It equals [Of] once all earlier puts are dispatched. The caller holds
// the log's append lock, and the queue may be nil.
func Assigned(q *consumequeue.Queue) int64 {
	if q == nil {
		return 0
	}
	_, end := q.Bounds()
	return max(Of(q, end), q.NextOffset())
}

// Raise is Set that only moves forward.
func Raise(q *consumequeue.Queue, next int64) { Set(q, max(next, Assigned(q))) }

// Apply makes the queues continue where the table says, and adds those that have no files. Nobody may put meanwhile.
// The bounds stay as they are until [Table.Record], because a replay may still owe a queue its units.
func (t *Table) Apply(queues *consumequeue.Table) {
	all := t.All()
	for _, k := range slices.SortedFunc(maps.Keys(all), names.Queue.Compare) {
		if q, err := queues.Declare(k.Topic, k.ID); err == nil { // otherwise a put fails in the same way
			Raise(q, all[k])
		}
	}
}

// Record is the reverse of Apply: it enters the queues that [Set] has given a gap at the end. A queue without files gets the bounds
// of an empty queue after its gap. The queues must have all their units, and nobody may put meanwhile.
// Record reports whether the next message of any queue will follow fillers.
func (t *Table) Record(queues *consumequeue.Table) (gap bool, _ error) {
	for q := range queues.All() {
		first, end := q.Bounds()
		hasFiles := len(q.Segments()) > 0
		if q.Reserved() <= end {
			beginsLate := end > 0 && !hasFiles
			gap = gap || beginsLate
			continue
		}
		gap = true
		t.Raise(q.Topic(), q.ID(), q.Reserved())
		if hasFiles || first < end { // a read-only store may have the units only in memory
			continue
		}
		if err := q.Resume(q.NextOffset()); err != nil {
			return gap, err
		}
	}
	return gap, nil
}

// Forget removes the entry of each queue whose units begin at or after it. The queues must be synced. While earlier units
// exist, the entry explains the gap after them.
func (t *Table) Forget(queues *consumequeue.Table) {
	for k, next := range t.All() {
		q := queues.Lookup(k.Topic, k.ID)
		if q == nil || len(q.Segments()) == 0 {
			continue
		}
		if first, end := q.Bounds(); next <= first && first < end {
			t.Lower(k.Topic, k.ID, 0)
		}
	}
}
