package repair

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// keepEnds saves the next offset of each queue that ends later in the store than in the rebuild, so that no offset is used twice.
// It ignores what it cannot read of the store's queues, because a swap is the remedy for those.
func (s *queueSwap) keepEnds(ctx context.Context) error {
	if len(s.segs) == 0 {
		return nil
	}
	last, logEnd, err := s.lastRebuilt(ctx)
	if err != nil {
		return err
	}
	saved, err := ends.Load(s.fsys)
	if err != nil {
		return err
	}
	keep := func(q names.Queue, next int64) {
		shown := int64(0)
		if u, ok := last[q]; ok {
			shown = u.Index + 1
		}
		keepEnd(saved, q, next, shown)
	}
	var queue names.Queue
	var have read.QueueUnit
	unsure := map[names.Queue]read.QueueUnit{} // the last unit of a queue whose record is lost, unless the unit is stale
	for u, err := range s.dir.Queues(ctx, s.filter, finding.Ignore) {
		if queueOf(u) != queue {
			queue, have = queueOf(u), last[queueOf(u)]
		}
		// Units past the end of the log are left over from a cut, and those out of order belong to another queue.
		usable := err == nil && u.Batch == nil && u.Valid() && u.Unit != consumequeue.Filler()
		switch {
		case !usable || u.Index < have.Index:
		case u.IsFiller():
			keep(queue, u.Index+1)
		case have.PhysicalOffset <= u.PhysicalOffset && u.PhysicalOffset < logEnd && u.Unit != have.Unit:
			unsure[queue] = u
		}
	}
	for queue, u := range unsure {
		stale, err := s.liesInRecord(ctx, u.PhysicalOffset)
		if err != nil {
			return err
		}
		if !stale {
			keep(queue, u.Index+1)
		}
	}
	for _, l := range s.lost {
		keep(names.Queue{Topic: l.Topic, ID: l.QueueID}, l.To+1)
	}
	s.saveEnds(saved)
	return ctx.Err()
}

// lastRebuilt returns the last unit of each rebuilt queue, and a physical offset that the log is known to reach.
func (s *queueSwap) lastRebuilt(ctx context.Context) (last map[names.Queue]read.QueueUnit, logEnd int64, _ error) {
	last, logEnd = map[names.Queue]read.QueueUnit{}, s.segs[len(s.segs)-1].Start
	for u, err := range s.rebuilt.Queues(ctx, s.filter, finding.Ignore) {
		if err != nil {
			return nil, 0, err
		}
		last[queueOf(u)] = u
	}
	for _, u := range last {
		logEnd = max(logEnd, u.End())
	}
	return last, logEnd, nil
}

// liesInRecord reports whether a sound message covers a physical offset. The log has then grown past a unit from before a cut.
func (s *queueSwap) liesInRecord(ctx context.Context, physical int64) (bool, error) {
	i := slices.IndexFunc(s.segs, func(seg derive.Segment) bool { return seg.Start <= physical && physical < seg.End() })
	if i < 0 {
		return false, nil
	}
	for r, err := range s.dir.Log(ctx, read.LogRange{From: s.segs[i].Start, To: physical + 1}, finding.Ignore) {
		if err != nil || physical < r.PhysicalOffset+int64(r.Size) {
			return r.Damaged == "" && !derive.StandsForLoss(&r.Record), err
		}
	}
	return false, nil
}
