package recovery

import (
	"bytes"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// putClaim writes the unit that a record claims in another queue than its own, if the claim counts.
func (s *queueSink) putClaim(p derive.Placement) error {
	if !derive.Honours(s.derive, s.table.LookupBytes(p.Topic, p.QueueID), p) {
		return nil
	}
	return s.put(p, false)
}

// holdClaim is putClaim within a batch.
func (s *queueSink) holdClaim(p derive.Placement) error {
	if bytes.HasPrefix(p.Topic, []byte(names.LightQueuePrefix)) {
		return s.hold(p, false)
	}
	if err := s.recent[consumequeue.Slot(p.Topic, p.QueueID, recentQueues)].Flush(); err != nil {
		return err
	}
	return s.putClaim(p)
}

// cutLaterClaims cuts the claims of later records from the end of a queue that lacks its own record. Older releases wrote such
// claims over fillers. They would make the record look dispatched.
func (s *queueSink) cutLaterClaims(q *consumequeue.Queue, p derive.Placement) error {
	for first, end := q.Bounds(); s.derive.Claimed != nil && first < end && end < p.QueueOffset && q.MaxPhysical() > p.Unit.End(); end-- {
		u, err := q.Get(end - 1)
		if err != nil || !s.derive.Claimed(q, u) { // a filler points to the record beside it
			return err
		}
		if err := q.TruncateAfter(end - 1); err != nil {
			return err
		}
	}
	return nil
}

// reclaim gives a queue's own record the place that claims have taken, and reports whether they had.
func (s *queueSink) reclaim(q *consumequeue.Queue, p derive.Placement) (bool, error) {
	have, err := q.Get(p.QueueOffset)
	hasItsPlace := err == nil && have.PhysicalOffset == p.Unit.PhysicalOffset && !have.IsFiller()
	if hasItsPlace || s.derive.Claimed == nil {
		return false, nil
	}
	taken, err := derive.Reclaim(s.derive, q, p, func(_ int64, u consumequeue.Unit) bool {
		return u.PhysicalOffset < p.Unit.PhysicalOffset && s.derive.Claimed(q, u)
	})
	if taken && err == nil {
		s.warn(Warning{Kind: kinds.FalseClaim, File: q.Dir(), Offset: p.QueueOffset * consumequeue.UnitSize, Text: fmt.Sprintf(
			"a record of another topic had claimed queue offset %d; the queue's own record at %d gets it", p.QueueOffset, p.Unit.PhysicalOffset)})
	}
	return taken, err
}

// claimed implements Deriver.Claimed.
func (p *Parts) claimed(q *consumequeue.Queue, u consumequeue.Unit) bool {
	r, v, err := p.Log.ReadCopy(u.PhysicalOffset)
	defer v.Release()
	return err == nil && derive.IsClaim(p.rules(), &r, q.Topic(), q.ID())
}
