package check

import (
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// compareClaim compares a unit that the current record claims in another queue than its own.
func (c *queueChecker) compareClaim(p derive.Placement) error {
	r := c.current
	if !derive.IsForeignClaim(&r.Record, &p) {
		return c.compareUnit(r, p)
	}
	effect := "the queue ignores that"
	if q := c.find(p.Topic, p.QueueID); q != nil && derive.InRange(p.QueueOffset) {
		u, ok, err := q.units.Unit(p.QueueOffset)
		if err != nil {
			return err
		}
		if ok && u.Valid() && !u.IsFiller() && u.PhysicalOffset == r.PhysicalOffset {
			effect, q.claimedEnd = "only RocketMQ serves it there", max(q.claimedEnd, p.QueueOffset+1)
		}
	}
	f := r.Finding(finding.ForeignClaim, finding.Info, "the record of topic %s from %v claims queue offset %d of %.127q/%d with %s; %s",
		r.Topic, r.BornHost, p.QueueOffset, p.Topic, p.QueueID, message.PropertyMultiQueueOffset, effect)
	f.From, f.To = p.QueueOffset, p.QueueOffset+1
	c.out.report(f)
	return nil
}

// reportHidden reports a queue's own record if a claim has its unit, or has moved the queue's end past it.
func (c *queueChecker) reportHidden(r *read.LogRecord, q *checkedQueue, at int64, u consumequeue.Unit) (hidden bool, err error) {
	if !derive.IsOwn(&r.Record, q.Topic, q.QueueID) {
		return false, nil
	}
	if hidden = at < q.claimedEnd; !hidden && u.Valid() && !u.IsFiller() && u.PhysicalOffset != r.PhysicalOffset {
		other, err := c.log.recordAt(u.PhysicalOffset)
		if err != nil {
			return false, err
		}
		hidden = other != nil && derive.IsClaim(c.deriver, other, q.Topic, q.QueueID)
	}
	if hidden {
		c.countNotQueued(q, at)
		c.out.report(c.atUnit(q, at, finding.Finding{
			Kind: finding.HiddenByClaim, Severity: finding.Error, From: at, To: at + 1,
			Text: fmt.Sprintf("the message at queue offset %d of %s is hidden: a record of another topic claims that offset or a later one with %s",
				at, read.QueueName(q.QueueFiles), message.PropertyMultiQueueOffset),
		}))
	}
	return hidden, nil
}
