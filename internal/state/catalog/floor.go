package catalog

import "math"

// Queue is what the floors need to know of a consume queue. A *consumequeue.Queue implements it.
type Queue interface {
	Topic() string
	ID() int32
	Bounds() (first, end int64)
	// MinFor returns the queue offset of the first message at or after a physical offset, or the end of the queue.
	MinFor(physical int64) (int64, error)
}

// Floor returns the queue offset below which the messages of a queue are removed. minFor is [Queue.MinFor].
func (t *Table) Floor(topic string, id int32, minFor func(physical int64) (int64, error)) (floor int64, err error) {
	removals := t.RemovalsOf(topic, id)
	deletion, trim := removals[0], removals[1]
	if deletion.At > 0 {
		floor, err = minFor(deletion.At)
	}
	if trim.At > deletion.At && err == nil {
		end, err := minFor(trim.At)
		return max(floor, min(end, trim.Before)), err
	}
	return floor, err
}

// ArchiveFloor is a floor for the messages that outlive the log. The ordinary one may rise to the log's start without a removal.
// The zero value hides nothing.
type ArchiveFloor struct {
	Before int64 // queue offset below which an archive serves nothing
	By     Entry // the removal that has set Before
	Last   int64 // physical offset of the last removal
}

// Raise applies a removal of the queue. One before the start of the log does not count: the archives have applied it already.
func (f *ArchiveFloor) Raise(q Queue, e Entry, logStart int64) error {
	if e.At < logStart || !e.IsRemoval() {
		return nil
	}
	before, err := q.MinFor(e.At)
	if err != nil {
		return err
	}
	// An archive may have messages that the log has lost, so a trim can reach past the end of the queue.
	_, end := q.Bounds()
	trimDecides := before == end || before > e.Before
	if e.Kind == Trim && trimDecides {
		before = e.Before
	}
	f.Last = max(f.Last, e.At)
	if before > f.Before {
		f.Before, f.By = before, e
	}
	return nil
}

// EndsWithDeletion reports whether a topic was deleted after the last message of a queue, which ends at a queue offset. The
// deletion then takes the whole archive, even messages that the log had lost.
func (t *Table) EndsWithDeletion(topic string, f ArchiveFloor, end int64) bool {
	return f.Last > 0 && f.Last == t.DeletedAt(topic) && f.Before >= end
}

// ArchiveFloor returns what the removals in the log hide of the archive of a queue.
func (t *Table) ArchiveFloor(q Queue, logStart int64) (f ArchiveFloor, err error) {
	removals := t.RemovalsOf(q.Topic(), q.ID())
	for _, e := range removals {
		if err := f.Raise(q, e, logStart); err != nil {
			return f, err
		}
	}
	if _, end := q.Bounds(); t.EndsWithDeletion(q.Topic(), f, end) {
		f.Before, f.By = math.MaxInt64, removals[0]
	}
	return f, nil
}
