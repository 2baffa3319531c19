// Package ends decides where a queue ends: which queue offset its next message gets.
//
// The units of a queue do not always show that. Retention removes the files of an idle queue, and a crash or a repair takes
// messages whose offsets were given out. These offsets are never used again, so the queue then ends with a gap.
package ends

import (
	"iter"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// maxReadPastEnd is how far a group's offset may be past the end of its queue and still count as read. Larger values were
// probably set by hand or copied from another store.
const maxReadPastEnd = 1 << 16

// Evidence collects all that shows the ends of queues, apart from their own units and records.
type Evidence struct {
	given map[names.Queue]int64   // all offsets before this one were given out
	read  map[names.Queue][]int64 // the offsets of the groups, ascending

	expired int64 // the most messages that retention can have deleted
}

// New returns the evidence of a table.
func New(t *Table) *Evidence {
	e := &Evidence{given: map[names.Queue]int64{}, read: map[names.Queue][]int64{}}
	maps.Copy(e.given, t.All())
	return e
}

// AddGiven records that a queue has given out the offsets before next. An archive or the unit of a lost message shows that.
func (e *Evidence) AddGiven(topic string, id int32, next int64) {
	if k := (names.Queue{Topic: topic, ID: id}); next > e.given[k] {
		e.given[k] = next
	}
}

// AddRead records the offset of a group, which would miss a new message below it. The store lowers its own progress instead.
func (e *Evidence) AddRead(topic string, id int32, offset int64) {
	if offset <= 0 || names.ReadByStore(topic) {
		return
	}
	k := names.Queue{Topic: topic, ID: id}
	if i, found := slices.BinarySearch(e.read[k], offset); !found {
		e.read[k] = slices.Insert(e.read[k], i, offset)
	}
}

// AddLogStart records where the log begins. An empty queue may have had all the messages before that.
func (e *Evidence) AddLogStart(physical int64) { e.expired = physical / commitlog.MinRecordSize }

// AddOffsets is AddRead for all offsets of a table.
func (e *Evidence) AddOffsets(stored *config.ConsumerOffsets) {
	for key, offsets := range stored.Table.All() {
		topic, _ := config.SplitKey(key)
		for id, offset := range offsets.All() {
			e.AddRead(topic, id, offset)
		}
	}
}

// Next returns the queue offset of the next message, for a queue whose units or records end at shown. A queue is empty
// if the log has none of its messages. Nothing then confirms that its files still show its end.
func (e *Evidence) Next(topic string, id int32, shown int64, empty bool) int64 {
	k := names.Queue{Topic: topic, ID: id}
	next, unseen := max(shown, e.given[k]), int64(0)
	if empty {
		unseen = e.expired
	}
	for _, offset := range e.read[k] {
		if offset > next && offset-max(next, unseen) <= maxReadPastEnd {
			next = offset
		}
	}
	return next
}

// Given is Next without the offsets of groups, which may have been set by hand.
func (e *Evidence) Given(topic string, id int32) int64 {
	return e.given[names.Queue{Topic: topic, ID: id}]
}

// Queues yields, in order, the queues of which there is evidence.
func (e *Evidence) Queues() iter.Seq[names.Queue] {
	all := slices.AppendSeq(slices.Collect(maps.Keys(e.given)), maps.Keys(e.read))
	slices.SortFunc(all, names.Queue.Compare)
	return slices.Values(slices.Compact(all))
}

// Raise makes the queues of a table continue where the evidence says, in memory, and returns those that it has moved.
// Nobody may put meanwhile.
//
// It adds the queues that have no files. A queue that only groups know is added if mayHaveLost is true or records have
// expired, because it may be lost with its folder. In a healthy store with its whole log, such offsets are only left over.
func (e *Evidence) Raise(table *consumequeue.Table, mayHaveLost bool) (moved []*consumequeue.Queue) {
	mayHaveLost = mayHaveLost || e.expired > 0
	for k := range e.Queues() {
		q := table.Lookup(k.Topic, k.ID)
		if q == nil && e.showsUse(k, mayHaveLost) {
			q, _ = table.Declare(k.Topic, k.ID) // a put into this queue would fail in the same way
		}
		if q == nil {
			continue
		}
		first, end := q.Bounds()
		if next := e.Next(k.Topic, k.ID, Assigned(q), first == end); next > Assigned(q) {
			Set(q, next)
			moved = append(moved, q)
		}
	}
	return moved
}

// showsUse reports whether a queue without files has given out offsets. The offsets of groups count only with trustGroups.
func (e *Evidence) showsUse(k names.Queue, trustGroups bool) bool {
	if e.given[k] > 0 {
		return true
	}
	return trustGroups && e.Next(k.Topic, k.ID, 0, true) > 0
}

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
