package derive

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// No checksum covers the queue offset of an unsealed record. An offset far past the end of its queue would fill the disk with
// fillers, so it is accepted only if the log has room for the records in between.
const (
	// MaxFillerRun is the largest accepted number of missing queue offsets.
	MaxFillerRun   = 1 << 24
	maxQueueOffset = 1 << 48
	// smallFillerRun is the number of offsets that may be missing even if the log lost no bytes.
	smallFillerRun = 1 << 10
)

// NextOffsets holds, by topic and queue id, an offset below which a queue's next message must not lie.
type NextOffsets map[string]map[int32]int64

// Raise sets the offset of a queue unless it is already higher.
func (n NextOffsets) Raise(topic string, queueID int32, offset int64) {
	if n[topic] == nil {
		n[topic] = make(map[int32]int64)
	}
	n[topic][queueID] = max(n[topic][queueID], offset)
}

// ReadOffsets returns, for each queue, the offset after the last record that any group has read.
func ReadOffsets(stored *config.ConsumerOffsets) NextOffsets {
	read := make(NextOffsets)
	for key, offsets := range stored.Table.All() {
		topic, group := config.SplitKey(key)
		for id, offset := range offsets.All() {
			read.Raise(topic, id, offset+revive.Behind(group))
		}
	}
	return read
}

// UseEnds gives a Deriver the table of its store.
func UseEnds(d *Deriver, t *ends.Table) { d.ends = t }

// EndsOf returns the table that [UseEnds] has set, or nil.
func EndsOf(d *Deriver) *ends.Table { return d.ends }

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
	case d.ends != nil && p.QueueOffset <= d.ends.Next(string(p.Topic), p.QueueID):
		return true
	}
	return FillerRunFits(p.QueueOffset-end, last, p.Unit.PhysicalOffset)
}

// FillerRunFits reports whether a number of queue offsets can be missing between a record that ends at last and one that
// starts at next. The log must have room for that many records, and the two must be in order.
func FillerRunFits(missing, last, next int64) bool {
	if next < last {
		return false
	}
	return missing <= min(MaxFillerRun, smallFillerRun+(next-max(last, 0))/commitlog.MinRecordSize)
}
