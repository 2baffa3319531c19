package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// queueEnd holds the offsets after the last message of a queue.
type queueEnd struct {
	offset, physical int64
	waits            bool // the queue has a delayed message that is not delivered
	shifted          bool // delivered ones after that are left out
}

var errHalfOffset = errors.New("this half message needs a new queue offset, but op messages refer to its old one: " +
	"import all transactions of one store, or remove the lines of " + names.HalfTopic + " and " + names.OpTopic)

func (b *builder) assignQueueOffset(ctx context.Context, r *Record) error {
	key := queueOf(r)
	end := b.queues[key]
	if end == nil {
		if err := consumequeue.CheckName(key.Topic, key.ID); err != nil {
			return fmt.Errorf(`%w; correct "topic" or "queueId" in its line`, err)
		}
		end = b.endOf(key, r.PhysicalOffset)
	}
	// A gap among check points would look like lost jobs. Only the state refers to their offsets.
	checkPoints := strings.HasPrefix(key.Topic, names.RevivePrefix) && !b.state.present()
	b.trackTopic(r)
	if renumbers(key.Topic) || end.shifted || checkPoints {
		r.QueueOffset = end.offset // no consumer knows the old one
	}
	movedUnderRemoval := r.moved && b.hidden[key.Topic]
	if r.QueueOffset != end.offset || movedUnderRemoval {
		if err := b.keepOrRenumber(ctx, r, end); err != nil {
			return err
		}
	}
	if !b.compacted[key.Topic] { // consumers expect gaps there
		b.Gaps += r.QueueOffset - end.offset
	}
	end.offset, end.physical = r.QueueOffset+1, r.PhysicalOffset+int64(r.Size)
	switch {
	case b.compacted[key.Topic] && compactlog.Key(&r.Record) == nil:
		b.Keyless++
	case key.Topic == names.ScheduleTopic && r.timer == TimerFinished:
		b.deliveredTo[key.ID] = end.offset
	case key.Topic == names.ScheduleTopic:
		b.Delayed++
		end.waits = true
	case !names.ReadByStore(key.Topic) && key.Topic != names.TimerTopic:
		b.Readable++
	}
	return nil
}

// endOf returns the end of a queue. A queue that is new begins with the record at a physical offset.
func (b *builder) endOf(key names.Queue, physical int64) *queueEnd {
	if b.queues[key] == nil {
		b.queues[key] = &queueEnd{offset: b.first[key], physical: physical}
	}
	return b.queues[key]
}

// keepOrRenumber decides about a message whose queue offset does not continue its queue.
func (b *builder) keepOrRenumber(ctx context.Context, r *Record, end *queueEnd) error {
	key, gap := queueOf(r), r.QueueOffset-end.offset
	follows := r.keepsOffset() && gap > 0
	needsOldOffset := b.state.refersTo(key) || b.hidden[key.Topic]
	_, hasOps := b.first[names.Queue{Topic: names.OpTopic}]
	switch {
	case follows && derive.FillerRunFits(gap, end.physical, r.PhysicalOffset):
		return nil
	case follows && gap <= derive.MaxFillerRun && needsOldOffset: // the store accepts a gap that it knows about
		return b.continueQueues(ctx, derive.NextOffsets{key.Topic: {key.ID: r.QueueOffset}})
	case b.state.refersTo(key):
		return fmt.Errorf(`this message needs a new offset in queue %v, but the state refers to the old offsets: `+
			`remove the lines with "state" for that queue, or export without --state`, key)
	case b.hidden[key.Topic]:
		return fmt.Errorf("this message needs a new offset in queue %v, where a trim or a deletion could then remove it: "+
			"choose another topic, or remove the lines of %s", key, names.CatalogTopic)
	case hasOps && key.Topic == names.HalfTopic:
		return errHalfOffset
	}
	r.QueueOffset = end.offset
	b.Renumbered++
	return nil
}

// followsWaiting reports whether r is a delivered delayed message after one that waits. RocketMQ keeps one offset for each
// level, so such a record must be left out.
func (b *builder) followsWaiting(r *Record) bool {
	if string(r.Topic) != names.ScheduleTopic || r.timer != TimerFinished {
		return false
	}
	end := b.queues[queueOf(r)]
	if end == nil || !end.waits {
		return false
	}
	end.shifted = true
	return true
}

// continueQueues tells the store where queues continue. The records before must be durable first: recovery could not put them
// into a queue that begins later.
func (b *builder) continueQueues(ctx context.Context, next derive.NextOffsets) error {
	if err := b.flush(ctx); err != nil || len(next) == 0 {
		return err
	}
	if err := b.store.Sync(); err != nil {
		return err
	}
	readTo := derive.ReadOffsets(&b.state.offsets)
	readTo.Raise(names.TimerTopic, 0, b.first[timerQueue()]) // RocketMQ must not use the offsets of old ids either
	return (*assembly.Store)(b.store).ContinueQueues(ctx, next, readTo)
}

// laterEnds returns the ends of the queues whose last messages are expired, removed or lost.
func (b *builder) laterEnds(removedTo map[names.Queue]int64) derive.NextOffsets {
	next := derive.NextOffsets{}
	for key, at := range removedTo {
		if end := b.queues[key]; end != nil && end.offset < at && b.hidden[key.Topic] {
			next.Raise(key.Topic, key.ID, at) // it has only the removed messages that other queues need
		}
	}
	for key, first := range b.first {
		isReferredTo := key == timerQueue() || !names.OfStore(key.Topic)
		if b.queues[key] == nil && isReferredTo {
			next.Raise(key.Topic, key.ID, first)
		}
	}
	for key, at := range b.state.ends {
		end := b.queues[key]
		endsEarly := end != nil && end.offset < at && !end.shifted
		if end == nil || endsEarly {
			next.Raise(key.Topic, key.ID, at)
		}
		if end == nil && key.Topic == names.ScheduleTopic {
			b.deliveredTo[key.ID] = at
		}
	}
	return next
}

// checkEnds refuses a gap after the last message of a queue that the next put could not fill.
func (b *builder) checkEnds(next derive.NextOffsets) error {
	for key, end := range b.queues {
		if at := next[key.Topic][key.ID]; at-end.offset > derive.MaxFillerRun {
			return fmt.Errorf("queue %v continues at %d, more than %d offsets after its last message at %d: remove that queue's messages "+
				"from the input, or the line that gives its end", key, at, derive.MaxFillerRun, end.offset-1)
		}
	}
	return nil
}

// findLargeGaps makes each compacted queue begin in the log after its last large gap. The consume queue would need a filler for each
// missing offset, while a compaction log needs none.
func (b *builder) findLargeGaps(ctx context.Context, records *Spool) error {
	next, unordered := map[names.Queue]int64{}, map[names.Queue]bool{}
	for r, err := range records.messages() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if !b.compacted[string(r.Topic)] || !r.keepsOffset() {
			continue
		}
		key := queueOf(r)
		if at, ok := next[key]; r.QueueOffset < at {
			unordered[key] = true
		} else if ok && !derive.FillerRunFits(r.QueueOffset-at, 0, 0) {
			b.logFrom[key] = r.QueueOffset
		}
		next[key] = r.QueueOffset + 1
	}
	for key, at := range b.logFrom {
		if unordered[key] || consumequeue.CheckName(key.Topic, key.ID) != nil {
			delete(b.logFrom, key)
		} else {
			b.first[key], b.topics[key.Topic] = at, true
		}
	}
	return nil
}

// precedesLog reports whether r belongs only into the compaction log.
func (b *builder) precedesLog(r *Record) bool {
	return len(b.logFrom) > 0 && r.keepsOffset() && r.QueueOffset < b.logFrom[queueOf(r)]
}

// fillCompactionLogs writes the messages before the large gaps.
func (b *builder) fillCompactionLogs(ctx context.Context, records *Spool) error {
	if err := b.findLargeGaps(ctx, records); err != nil || len(b.logFrom) == 0 {
		return err
	}
	compactor := (*assembly.Store)(b.store).Compactor()
	var raw []byte
	for r, err := range records.messages() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if !b.precedesLog(r) {
			continue
		}
		b.Records++
		if compactlog.Key(&r.Record) == nil {
			b.Keyless++
			continue
		}
		b.Readable++
		b.Archived++
		raw = r.AppendTo(raw[:0])
		tagsCode := int64(message.HashMore(0, message.Lookup(r.Properties, message.PropertyTags)))
		if err := compactor.Prefill(ctx, queueOf(r), r.QueueOffset, raw, tagsCode); err != nil {
			return fmt.Errorf("record %d: %w", r.Number+1, err)
		}
	}
	return compactor.Checkpoint(ctx)
}
