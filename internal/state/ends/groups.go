package ends

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// maxReadPastEnd is the most messages that a queue is believed to have lost at its end. A group that is further ahead was
// probably set by hand, or copied from another store.
const maxReadPastEnd = 1 << 16

// Losses is what a store shows of lost messages, whatever its groups have read.
type Losses struct {
	// Troubled is true after a crash, or if recovery has found a sign of a loss. Any queue may be short, or lost with its folder.
	Troubled bool
	// Copy is true if the store has received its log from a master, whose queues may be longer.
	Copy bool
	// LogGone is the number of bytes that the log has lost at its start: to retention, or because all of it is gone.
	LogGone int64
}

// Evidence holds all that shows the ends of queues, apart from their own units and records.
type Evidence struct {
	table  *Table
	losses Losses
	read   map[names.Queue][]int64 // the offsets of the groups, ascending
}

// NewEvidence returns the evidence of a store without groups.
func NewEvidence(t *Table, l Losses) *Evidence {
	return &Evidence{table: t, losses: l, read: map[names.Queue][]int64{}}
}

// Governs reports whether the rule applies to the groups of a topic. The store's services correct their own progress.
func Governs(topic string) bool { return !names.ReadByStore(topic) }

// AddRead records the offset of a group.
func (e *Evidence) AddRead(topic string, id int32, offset int64) {
	if offset <= 0 || !Governs(topic) {
		return
	}
	k := names.Queue{Topic: topic, ID: id}
	if i, found := slices.BinarySearch(e.read[k], offset); !found {
		e.read[k] = slices.Insert(e.read[k], i, offset)
	}
}

// AddOffsets is AddRead for all offsets of a file.
func (e *Evidence) AddOffsets(stored *config.ConsumerOffsets) {
	for key, offsets := range stored.Table.All() {
		topic, _ := config.SplitKey(key)
		for id, offset := range offsets.All() {
			e.AddRead(topic, id, offset)
		}
	}
}

// Next returns the queue offset of the next message, for a queue whose units or records end at shown. A group that is further
// ahead must be lowered to it. A queue is empty if the log has none of its messages.
func (e *Evidence) Next(topic string, id int32, shown int64, empty bool) int64 {
	next := max(shown, e.table.Next(topic, id))
	unseen := int64(0) // the most messages that can have gone with the start of the log
	if empty {         // nothing confirms that the files still show the end
		unseen = e.losses.LogGone / commitlog.MinRecordSize
	}
	behindMaster := e.losses.Copy && next > 0 // a master also keeps the offsets of topics that it has deleted
	if !e.losses.Troubled && !behindMaster && unseen == 0 {
		return next
	}
	for _, offset := range e.read[names.Queue{Topic: topic, ID: id}] {
		if offset-max(next, unseen) <= maxReadPastEnd {
			next = max(next, offset)
		}
	}
	return next
}

// Raise makes each queue that a group has read continue at [Evidence.Next], in memory. It adds the queues that have no files.
// Call it after [Table.Apply]. Nobody may put meanwhile.
func (e *Evidence) Raise(queues *consumequeue.Table) {
	for _, k := range slices.SortedFunc(maps.Keys(e.read), names.Queue.Compare) {
		q := queues.Lookup(k.Topic, k.ID)
		end, empty := Assigned(q), true
		if q != nil {
			first, stored := q.Bounds()
			empty = first == stored
		}
		next := e.Next(k.Topic, k.ID, end, empty)
		if next == end {
			continue
		}
		if q, err := queues.Declare(k.Topic, k.ID); err == nil { // otherwise a put fails in the same way
			Raise(q, next)
		}
	}
}
