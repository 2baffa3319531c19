package derive

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// No checksum covers the queue offset of a record. An offset far past the end of its queue would fill the disk with
// fillers, so it is accepted only if the log has room for the records in between.
const (
	// MaxHole is the largest accepted number of missing queue offsets.
	MaxHole        = 1 << 24
	maxQueueOffset = 1 << 48
	// smallHole is the number of offsets that may be missing even if the log lost no bytes.
	smallHole = 1 << 10
)

// NextOffsets holds, by topic and queue id, the lowest offset that the next message may get in a queue that lost
// messages.
type NextOffsets map[string]map[int32]int64

// Raise sets the offset of a queue unless it is already higher.
func (n NextOffsets) Raise(topic string, queueID int32, offset int64) {
	if n[topic] == nil {
		n[topic] = make(map[int32]int64)
	}
	n[topic][queueID] = max(n[topic][queueID], offset)
}

// InRange reports whether a message can have a queue offset at all.
func InRange(queueOffset int64) bool { return 0 <= queueOffset && queueOffset <= maxQueueOffset }

// Believes reports whether the queue offset that a record claims can be right. Before this record the queue ends at
// queue offset end, and its last record ends at physical offset last.
func (d *Deriver) Believes(p Placement, end, last int64) bool {
	switch {
	case !InRange(p.QueueOffset):
		return false
	case p.QueueOffset <= end || p.QueueOffset <= d.Next[string(p.Topic)][p.QueueID]:
		return true
	}
	return HoleFits(p.QueueOffset-end, last, p.Unit.PhysicalOffset)
}

// HoleFits reports whether hole queue offsets can be missing between a record that ends at last and one that
// starts at next. The log must have room for that many records, and the two must be in order.
func HoleFits(hole, last, next int64) bool {
	if next < last {
		return false
	}
	return hole <= min(MaxHole, smallHole+(next-max(last, 0))/commitlog.MinRecordSize)
}

// EndBeforeFillers returns where opening cuts a queue that would otherwise end at end. RocketMQ would take a last filler
// for a record that ends at 2 GiB, and would not serve the new messages before that. The queues that the store itself reads
// keep their fillers, because their offsets must be consecutive and must not be reused.
func EndBeforeFillers(q *consumequeue.Queue, end int64) int64 {
	for ; end > 0 && !systopic.ReadByStore(q.Topic()); end-- {
		if u, err := q.Get(end - 1); err != nil || !u.IsFiller() {
			break
		}
	}
	return end
}
