package read

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// These methods explain why a lookup has found nothing. Each returns a sentence if the message is lost, and otherwise "".
// A read error also gives "", because the lookup has met it before.

// LossAt explains the absence of a record at a physical offset.
func (d *Dir) LossAt(ctx context.Context, physical int64) string {
	if r, ok, _ := d.RecordAt(physical, finding.Ignore); ok && !derive.StandsForLoss(&r.Record) { // a filter has hidden it
		return ""
	}
	if d.isSkipped(ctx, physical) {
		return fmt.Sprintf("the message was lost to damage: the log was damaged at offset %d, and a repair has skipped that part", physical)
	}
	for _, g := range derive.RepairLosses(d.Mapped()) {
		if g.HasCut(d.Mapped(), physical) {
			return fmt.Sprintf("the message was lost to damage or to a cut: a repair has ended the log at %d; %s has the bytes", *g.LogEnd, g.Journal)
		}
	}
	return ""
}

// LossOfID is LossAt for a message id. Only the broker's id names a place.
func (d *Dir) LossOfID(ctx context.Context, id string) string {
	if _, physical, err := message.ParseOffsetID(id); err == nil {
		return d.LossAt(ctx, physical)
	}
	return ""
}

// LossIn explains the absence of a message at a queue offset.
func (d *Dir) LossIn(ctx context.Context, topic string, id int32, at int64) string {
	u, ok, _ := d.UnitAt(topic, id, at)
	if ok && u.Valid() && !u.IsFiller() { // a later message may have the offset of a lost one
		return ""
	}
	for _, g := range derive.RepairLosses(d.Mapped()) {
		switch {
		case !g.HasMessage(topic, id, at):
		case g.LogEnd != nil:
			return "the message was lost to damage or to a cut: a repair has given it up; see " + g.Journal
		default:
			return "the message was lost to damage: a repair has given it up; see " + g.Journal
		}
	}
	first, end, err := d.MessageBounds(ctx, topic, id)
	if err != nil || at < 0 {
		return ""
	}
	mayHaveLostStart := u.Unit != consumequeue.Filler() && derive.SkippedBefore(d.Mapped(), 0) > 0
	mayBeLost := at >= first || mayHaveLostStart // fillers also precede the first message of a copy
	inGap := ok && u.IsFiller() && mayBeLost
	inLastGap := first < end && end <= at && at < d.Ends().Next(topic, id)
	if inGap || inLastGap {
		return "the message was lost to damage, to a crash or to a cut: its queue has a gap there"
	}
	return ""
}

// isSkipped reports whether a physical offset lies in damage that a filler record or a blank has replaced.
func (d *Dir) isSkipped(ctx context.Context, physical int64) bool {
	segs, _ := d.LogSegments(finding.Ignore)
	n, listed := storefs.SegmentOf(segs, physical)
	if !listed || d.HasPushdown() { // a backup would have to download the segment
		return false
	}
	intact := true
	inSegment := LogRange{From: segs[n].Start, To: physical + 1}
	for r, err := range d.Log(ctx, inSegment, func(f finding.Finding) { intact = intact && f.Severity != finding.Error }) {
		if err != nil {
			return false
		}
		if r.PhysicalOffset <= physical && physical < r.PhysicalOffset+int64(r.Size) {
			return derive.StandsForLoss(&r.Record)
		}
	}
	return intact && ctx.Err() == nil && physical < derive.SkippedBefore(d.Mapped(), 0)
}
