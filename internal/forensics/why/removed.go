package why

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

// checkRemoval stops at a message that was trimmed, or whose topic was deleted.
func (w *tracer) checkRemoval(ctx context.Context) error {
	r := cmp.Or(w.target(), &w.copies[len(w.copies)-1])
	for i := range w.copies { // a removed delivery does not end a timer that waits again
		if c := &w.copies[i]; string(c.Topic) == names.TimerTopic && c.PhysicalOffset < r.PhysicalOffset {
			if index, err := w.timers(); err != nil {
				return err
			} else if index.Waits(c.QueueOffset) {
				r = c
			}
		}
	}
	if slices.ContainsFunc(w.placesOf(r), func(p read.LogRecord) bool { return isClaim(r, &p) }) {
		return nil // followPlace looks at each queue
	}
	return w.checkRemovalAt(ctx, r)
}

// checkRemovalAt is checkRemoval for one queue of a record.
func (w *tracer) checkRemovalAt(ctx context.Context, r *read.LogRecord) error {
	place := "the log"
	if r.Archive != "" {
		place = archived.Title(r.Archive)
	}
	if w.dir.Deleted(finding.Ignore).Has(ctx, &r.Record) {
		return w.stepAt(r, "removal", StepBroken, "%s is still in the log, but RocketMQ has deleted its topic", archived.Describe(&r.Record))
	}
	return w.stepIfRemoved(&r.Record, archived.Describe(&r.Record)+", still in "+place+",")
}

// checkRemovedPlace is checkRemoval for a requested queue offset whose record has left the log.
func (w *tracer) checkRemovedPlace() error {
	if w.q.QueueOffset >= w.removals.Floors(w.q.Topic)[w.q.QueueID] {
		return nil
	}
	r := &commitlog.Record{Topic: []byte(w.q.Topic), QueueID: w.q.QueueID, QueueOffset: w.q.QueueOffset}
	u, ok, _ := w.dir.UnitAt(w.q.Topic, w.q.QueueID, w.q.QueueOffset)
	if ok && u.Valid() && !u.IsFiller() {
		r.PhysicalOffset = u.PhysicalOffset
	} else if w.removals.DeletedAt(w.q.Topic) < w.removals.LogStart { // the message may be younger than that deletion
		r.PhysicalOffset = w.removals.LogStart
	}
	return w.stepIfRemoved(r, "the message, no longer in the log,")
}

func (w *tracer) stepIfRemoved(r *commitlog.Record, name string) error {
	e, removed := w.removals.RemovalOf(r)
	if !removed {
		return nil
	}
	text := name + " was " + w.removals.DescribeRemoval(r)
	if by, ok, _ := w.dir.RecordAt(e.At, finding.Ignore); ok {
		return w.stepAt(&by, "removal", StepBroken, "%s, stored %s", text, finding.Time(by.StoreTimestamp))
	}
	return w.step("removal", StepBroken, catalog.BaseFile, 0, "%s", text)
}
