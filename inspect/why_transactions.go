package inspect

import (
	"context"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/timerindex"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// followPrepared links a 3.1 prepared message with the record that ends its transaction, in either direction.
func (w *tracer) followPrepared(ctx context.Context) error {
	for i := range w.copies {
		r := w.copies[i]
		switch r.SysFlag.Transaction() {
		case message.FlagPrepared:
			return w.findOutcome(ctx, &r)
		case message.FlagCommit:
			if p, ok, err := w.dir.RecordAt(r.PreparedTransactionOffset, func(Finding) {}); err == nil && ok && p.SysFlag.Transaction() == message.FlagPrepared {
				if err := w.stepAt(&p, "prepared message", StepOK, "%s, committed by the record at %d", describeRecord(&p.Record), r.PhysicalOffset); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// findOutcome looks for the commit or rollback of a 3.1 prepared message.
func (w *tracer) findOutcome(ctx context.Context, r *LogRecord) error {
	group := string(message.Lookup(r.Properties, message.PropertyProducerGroup))
	if err := w.stepAt(r, "prepared message", StepOK, "%s, number %d in the state table, producer group %q", describeRecord(&r.Record), r.QueueOffset, group); err != nil {
		return err
	}
	for e, err := range w.dir.Log(ctx, LogRange{From: r.PhysicalOffset + int64(r.Size)}, w.report) {
		if err != nil {
			return err
		}
		kind := e.SysFlag.Transaction()
		if kind != message.FlagCommit && kind != message.FlagRollback || e.PreparedTransactionOffset != r.PhysicalOffset {
			continue
		}
		if kind == message.FlagRollback {
			return w.stepAt(&e, "end of the transaction", StepBroken, "rolled back by the record at %d", e.PhysicalOffset)
		}
		w.keep(&e)
		return w.stepAt(&e, "end of the transaction", StepOK, "committed by the record at %d", e.PhysicalOffset)
	}
	for s, err := range w.dir.StateTable(ctx, func(Finding) {}) {
		if err != nil {
			return err
		}
		if s.CommitOffset != r.PhysicalOffset {
			continue
		}
		if s.State != txstate.Prepared {
			return w.step("end of the transaction", StepBroken, s.File, s.Offset+20, "the state table says %s, but no record in the log ends the transaction", s.State)
		}
		return w.step("end of the transaction", StepWaiting, s.File, s.Offset+20, "open: the producer group %q has not answered", group)
	}
	return w.stepAt(r, "end of the transaction", StepBroken, "the transaction is open but missing from the state table: the broker will never ask the producer")
}

// followHalf follows a half message of 4.x.
func (w *tracer) followHalf(ctx context.Context) error {
	var h, committed *LogRecord
	for i := range w.copies {
		r := &w.copies[i]
		switch {
		case string(r.Topic) == systopic.Half:
			h = r
		case h != nil && !isTransit(string(r.Topic)), r.SysFlag.Transaction() == message.FlagCommit:
			committed = r
		}
	}
	if h == nil {
		return nil
	}
	t, _ := foldHalf(&h.Record)
	checks := message.Lookup(h.Properties, message.PropertyTransactionCheckTimes)
	note := ""
	if len(checks) > 0 {
		note = ", the producer was asked " + string(checks) + " times"
	}
	if err := w.stepAt(h, "half message", StepOK, "%s, for %s/%d, producer group %q%s", describeRecord(&h.Record), t.Topic, t.QueueID, t.Group, note); err != nil {
		return err
	}
	if committed != nil {
		return w.stepAt(committed, "end of the transaction", StepOK, "committed: %s", describeRecord(&committed.Record))
	}
	if string(message.Lookup(h.Properties, message.PropertyRealTopic)) == "" {
		return w.stepAt(h, "end of the transaction", StepBroken, "the half message does not name its topic")
	}
	op, err := w.findOp(ctx, h, t)
	if err != nil {
		return err
	}
	if op != nil {
		return w.stepAt(op, "end of the transaction", StepBroken, "rolled back or abandoned: the op message %s ends it, and the topic has no record of it", describeRecord(&op.Record))
	}
	if progress, ok := w.offsets.At(systopic.Half, systopic.TransactionGroup, h.QueueID); ok && h.QueueOffset < progress {
		return w.step("end of the transaction", StepBroken, w.offsets.File(), 0, "ended: the half messages before %d are finished, and there is no record of it in the topic", progress)
	}
	return w.stepAt(h, "end of the transaction", StepWaiting, "open since %s: the producer group %q has not answered", timeText(h.StoreTimestamp), t.Group)
}

// findOp finds the op message that ends a half message. It uses the op queue, or the log if that queue is missing.
func (w *tracer) findOp(ctx context.Context, h *LogRecord, t *foldedHalf) (*LogRecord, error) {
	found := func(r *LogRecord) bool {
		if string(r.Topic) != systopic.Op || r.QueueID != h.QueueID {
			return false
		}
		for n := range derive.EndedHalves(&r.Record) {
			if n == h.QueueOffset || n == t.first {
				return true
			}
		}
		return false
	}
	l := recordReader{dir: w.dir}
	defer l.close()
	queued := false
	for u, err := range w.dir.Queues(ctx, QueueFilter{Topic: systopic.Op}, func(Finding) {}) {
		if err != nil {
			return nil, err
		}
		if queued = true; u.IsFiller() {
			continue
		}
		r, ok, err := l.read(u.PhysicalOffset, func(Finding) {})
		if err != nil {
			return nil, err
		}
		if ok && r.Damaged == "" && found(&r) {
			return &r, nil
		}
	}
	if queued {
		return nil, nil
	}
	for r, err := range w.dir.Log(ctx, LogRange{From: h.PhysicalOffset}, func(Finding) {}) {
		if err != nil {
			return nil, err
		}
		if found(&r) {
			return &r, nil
		}
	}
	return nil, nil
}

// followTimer traces a record in the timer topic.
func (w *tracer) followTimer(r *LogRecord, waits, delivered bool) error {
	t, _ := timerindex.Parse(&r.Record)
	if waits && !delivered {
		return w.stepAt(r, "timer", StepWaiting, "%s, due %s: rocketstore or RocketMQ 5 delivers it then", describeRecord(&r.Record), timeText(t.Due))
	}
	for i := range w.copies {
		if recall := &w.copies[i]; !delivered && message.Lookup(recall.Properties, timerindex.PropertyRecall) != nil {
			return w.stepAt(r, "timer", StepBroken, "%s: the producer recalled it with the record at %d", describeRecord(&r.Record), recall.PhysicalOffset)
		}
	}
	return w.stepAt(r, "timer", StepNote, "%s, was due %s", describeRecord(&r.Record), timeText(t.Due))
}

// followDelay traces a delayed message.
func (w *tracer) followDelay(ctx context.Context) error {
	var index *timerindex.Index
	var waits, delivered *LogRecord
	target := w.target()
	for i := range w.copies {
		r := &w.copies[i]
		switch topic := string(r.Topic); {
		case topic == systopic.Schedule && target != nil && target.PhysicalOffset < r.PhysicalOffset && !w.isRequested(r):
			// This copy is a retry after the first delivery.
		case topic == systopic.Timer:
			if index == nil {
				if err := w.dir.withTimers(ctx, (*timerSource).useQueues, func(t *timers) error { index = t.index; return nil }); err != nil {
					return err
				}
			}
			queued, _ := index.Position()
			if err := w.followTimer(r, index.Waits(r.QueueOffset) || r.QueueOffset >= queued, target != nil); err != nil {
				return err
			}
		case topic == systopic.Schedule && (waits == nil || w.isRequested(r) || !w.isRequested(waits)):
			waits, delivered = r, nil
		case waits != nil && string(message.Lookup(waits.Properties, message.PropertyRealTopic)) == topic:
			delivered = r
		}
	}
	if waits == nil {
		return nil
	}
	level, err := strconv.ParseInt(string(message.Lookup(waits.Properties, message.PropertyDelay)), 10, 32)
	if err != nil || level < 1 {
		level = int64(waits.QueueID) + 1
	}
	due := w.deriver.Levels.DeliverAt(int(level), waits.StoreTimestamp)
	if u, ok, err := w.dir.UnitAt(systopic.Schedule, waits.QueueID, waits.QueueOffset); err == nil && ok && u.PhysicalOffset == waits.PhysicalOffset && u.TagsCode > 0 {
		due = u.TagsCode
	}
	if err := w.stepAt(waits, "delay", StepOK, "%s, level %d, due %s", describeRecord(&waits.Record), level, timeText(due)); err != nil {
		return err
	}
	if delivered != nil {
		return w.stepAt(delivered, "delivery after the delay", StepOK, "%s", describeRecord(&delivered.Record))
	}
	progress, ok := w.delays.Table.Get(waits.QueueID + 1)
	file := w.delays.File()
	switch {
	case ok && waits.QueueOffset < progress:
		return w.step("delivery after the delay", StepBroken, file, 0, "level %d is delivered up to %d, and there is no record of the message in its topic: it was removed, or lost", waits.QueueID+1, progress)
	case due > w.q.Now:
		return w.step("delivery after the delay", StepWaiting, file, 0, "it is not due yet")
	}
	return w.step("delivery after the delay", StepWaiting, file, 0, "overdue by %d ms: level %d is delivered up to %d and the message is at %d; the delay service is lagging or not running",
		w.q.Now-due, waits.QueueID+1, progress, waits.QueueOffset)
}
