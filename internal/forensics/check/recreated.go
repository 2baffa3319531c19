package check

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// ofDeletedTopic reports whether a record precedes the record at queue offset 0 of its queue. RocketMQ removes the queues
// of a deleted topic but keeps its records, and a new topic of that name starts at 0 again.
func (c *queueChecker) ofDeletedTopic(r *read.LogRecord, q *checkedQueue) (bool, error) {
	if q.filled != 0 || r.PhysicalOffset >= q.firstUnit.PhysicalOffset {
		return false, nil
	}
	if q.deleted == nil {
		if owned, err := c.belongs(q, 0, q.firstUnit); !owned {
			return false, err
		}
	}
	q.deleted = q.deleted.add(r, r.QueueOffset)
	return true, nil
}

// recreation returns where the queues of a topic begin.
func (c *queueChecker) recreation(topic string) (all derive.Recreation) {
	for _, q := range c.byTopic[topic] {
		if q.filled >= 0 {
			all.Add(q.firstUnit.PhysicalOffset, q.deleted != nil)
		}
	}
	return all
}

// deleted returns the rules of the next opening for deleted topics.
func (c *queueChecker) deleted() *derive.Deletions {
	if c.deletions == nil {
		c.deletions = c.dir.Deleted(c.out.report).Rules
	}
	return c.deletions
}

func (c *queueChecker) reportRecreated(q *checkedQueue) {
	if a := q.deleted; a != nil {
		c.out.report(finding.Finding{
			Kind: finding.DeletedTopic, Severity: finding.Info, File: q.Dir,
			Text: fmt.Sprintf("the log has %s of %s from before the topic was deleted and created again", finding.Count(a.Records, "record", "records"), read.QueueName(q.QueueFiles)),
		})
	}
}

// leavesOut reports whether the next opening gives a record no unit, because RocketMQ has deleted its topic. q may be nil.
func (c *queueChecker) leavesOut(r *read.LogRecord, p derive.Placement, q *checkedQueue) bool {
	coveredByQueue := q != nil && q.filled >= 0 && q.firstUnit.PhysicalOffset <= r.PhysicalOffset
	if coveredByQueue || !derive.IsOwn(&r.Record, string(p.Topic), p.QueueID) {
		return false
	}
	if !c.deleted().Has(&r.Record) {
		return false
	}
	if !c.deletedTopics[string(r.Topic)] && len(c.deletedTopics) <= finding.MaxKept {
		c.deletedTopics[string(r.Topic)] = true
		c.out.report(read.DeletedFinding(string(r.Topic)))
	}
	return true
}
