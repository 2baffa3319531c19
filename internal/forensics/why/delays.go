package why

import (
	"context"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/message"
)

// followTimer traces a record in the timer topic.
func (w *tracer) followTimer(r *read.LogRecord, waits, delivered bool) error {
	t, _ := timerindex.Parse(&r.Record)
	if waits && !delivered {
		return w.stepAt(r, "timer", StepWaiting, "%s, due %s: rocketstore or RocketMQ 5 delivers it then", archived.Describe(&r.Record), finding.Time(t.Due))
	}
	for i := range w.copies {
		if recall := &w.copies[i]; !delivered && message.Lookup(recall.Properties, timerindex.PropertyRecall) != nil {
			return w.stepAt(r, "timer", StepBroken, "%s: it was recalled or cancelled by the record at %d", archived.Describe(&r.Record), recall.PhysicalOffset)
		}
	}
	return w.stepAt(r, "timer", StepNote, "%s, was due %s", archived.Describe(&r.Record), finding.Time(t.Due))
}

// followDelay traces a delayed message.
func (w *tracer) followDelay(ctx context.Context) error {
	var waits, delivered *read.LogRecord
	target := w.target()
	if target != nil {
		target = w.beginning(target)
	}
	for i := range w.copies {
		r := &w.copies[i]
		switch topic := string(r.Topic); {
		case topic == names.ScheduleTopic && target != nil && target.PhysicalOffset < r.PhysicalOffset && !w.isRequested(r):
			// This copy is a retry after the first delivery.
		case topic == names.TimerTopic:
			index, err := w.timers()
			if err != nil {
				return err
			}
			queued, _ := index.Position()
			// A timer waits after its delivery if its done list is lost.
			rolled := message.Lookup(r.Properties, timerindex.PropertyRolls) != nil // its first record may precede the delivery
			mayBeDelivered := target != nil && (target.PhysicalOffset > r.PhysicalOffset || rolled || w.mayBeUndone(target))
			again := mayBeDelivered && index.Waits(r.QueueOffset)
			if err := w.followTimer(r, index.Waits(r.QueueOffset) || r.QueueOffset >= queued, target != nil && !again); err != nil {
				return err
			}
		case topic == names.ScheduleTopic && w.supersedes(r, waits):
			waits, delivered = r, nil
		case waits != nil && string(message.Lookup(waits.Properties, message.PropertyRealTopic)) == topic:
			delivered = r
		}
	}
	if waits == nil {
		return nil
	}
	return w.followLevel(ctx, waits, delivered)
}

// supersedes reports whether to follow r instead of an earlier copy, which may be nil. The requested copy wins, or else the later one.
func (w *tracer) supersedes(r, earlier *read.LogRecord) bool {
	return earlier == nil || w.isRequested(r) || !w.isRequested(earlier)
}

// followLevel traces a record in a delay level. delivered may be nil.
func (w *tracer) followLevel(ctx context.Context, waits, delivered *read.LogRecord) error {
	level, due := w.delayOf(waits)
	_ = w.stepAt(waits, "delay", StepOK, "%s, level %d, due %s", archived.Describe(&waits.Record), level, finding.Time(due))
	arrived := func() error {
		return w.stepAt(delivered, "delivery after the delay", StepOK, "%s", archived.Describe(&delivered.Record))
	}
	if delivered != nil && !w.mayBeUndone(delivered) {
		return arrived()
	}
	finished, err := timers.ApplyDeliveries(ctx, w.dir, &w.Delays)
	if err != nil {
		return err
	} else if delivered != nil && finished(&waits.Record) {
		return arrived()
	}
	if finished(&waits.Record) && message.Lookup(waits.Properties, message.PropertyUniqueKey) == nil {
		isCopy := delays.IsCopyOf(&waits.Record)
		if delivered, err = w.findInLog(ctx, waits, func(r *read.LogRecord) bool { return isCopy(&r.Record) }); err != nil {
			return err
		} else if delivered != nil {
			defer w.keep(delivered) // it moves the records that waits points to
			return arrived()
		}
	}
	if place, ok := pops.ScheduledRetry(&waits.Record); ok {
		if jobs, err := timers.Jobs(ctx, w.dir, pops.InQueues); err != nil {
			return err
		} else if jobs.HasEnded(&waits.Record) {
			return w.stepAt(waits, "retry", StepOK, "a reset or the deletion of group %s has ended it", place.Name)
		}
	}
	progress, _ := w.Delays.Table.Get(waits.QueueID + 1)
	file := w.Delays.File()
	switch {
	case finished(&waits.Record):
		return w.step("delivery after the delay", StepBroken, file, 0, "level %d is delivered up to %d, and there is no record of the message in its topic: it was removed, or lost", waits.QueueID+1, progress)
	case due > w.q.Now:
		return w.step("delivery after the delay", StepWaiting, file, 0, "it is not due yet")
	}
	return w.step("delivery after the delay", StepWaiting, file, 0, "overdue by %s: level %d is delivered up to %d and the message is at %d; the delay service is lagging or not running",
		words.Period(w.q.Now-due), waits.QueueID+1, progress, waits.QueueOffset)
}

// delayOf returns the level of a delayed record, and its due time in ms.
func (w *tracer) delayOf(r *read.LogRecord) (level, due int64) {
	level, err := strconv.ParseInt(string(message.Lookup(r.Properties, message.PropertyDelay)), 10, 32)
	if err != nil || level < 1 {
		level = int64(r.QueueID) + 1
	}
	if u, ok, err := w.dir.UnitAt(names.ScheduleTopic, r.QueueID, r.QueueOffset); err == nil && ok && u.PhysicalOffset == r.PhysicalOffset && u.TagsCode > 0 {
		return level, u.TagsCode
	}
	return level, w.deriver.Levels.DeliverAt(int(level), r.StoreTimestamp)
}

// findInLog returns the first good record after another one that matches, or nil. It is for messages without a key to search by.
func (w *tracer) findInLog(ctx context.Context, after *read.LogRecord, match func(*read.LogRecord) bool) (*read.LogRecord, error) {
	for r, err := range w.dir.Log(ctx, read.LogRange{From: after.PhysicalOffset + int64(after.Size)}, finding.Ignore) {
		if err != nil {
			return nil, err
		}
		if r.Damaged == "" && match(&r) {
			return new(read.Clone(&r)), nil
		}
	}
	return nil, nil
}
