package core

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// originsOf returns the origins of a stored message, in an empty list. Of several readings, all count that name a real topic.
func (c *state) originsOf(list []origin.Pair, topic string, p message.Properties) []origin.Pair {
	list = origin.Of(list, topic, p)
	if len(list) == 1 || !slices.ContainsFunc(list, c.isReal) {
		return list
	}
	return slices.DeleteFunc(list, func(o origin.Pair) bool { return !c.isReal(o) })
}

// isReal reports whether the topic of an origin exists, or has existed.
func (c *state) isReal(o origin.Pair) bool {
	return !c.topics.Lacks(o.Topic) || c.parts().Removals().DeletedAt(o.Topic) > 0
}

// needOriginal adds a right on the original topic of a stored message.
func (c *state) needOriginal(n *acl.Needs, topic string, p message.Properties, right acl.Right) {
	for _, o := range c.originsOf(make([]origin.Pair, 0, 4), topic, p) {
		n.Topic(o.Topic, right)
		if group, dead := strings.CutPrefix(o.Topic, names.DeadLetterPrefix); dead {
			c.needUnnamed(n, group, p, right)
		}
	}
}

// needUnnamed adds the rights on a dead letter that does not name its topic. It may come from any topic of its group. If it had no
// room for the name and those topics are unknown, only administrators may read it.
func (c *state) needUnnamed(n *acl.Needs, group string, p message.Properties, right acl.Right) {
	const roomForName = 512 // bytes
	consumed := slices.DeleteFunc(c.parts().ConsumedTopics(group), origin.OfGroup)
	for _, topic := range consumed {
		n.Topic(topic, right)
	}
	if len(p) > math.MaxInt16-roomForName {
		n.Group(group) // only a member can change what the group consumes
		n.Admin = n.Admin || len(consumed) == 0
	}
}

// toRead returns the right to read the message at a physical offset. One may be stored there a moment later, so the operation
// also checks what it has read.
func (c *state) toRead(offset int64) func(*acl.Needs) {
	return func(n *acl.Needs) {
		if m, err := c.parts().MessageAt(offset); err == nil {
			c.needOriginal(n, m.Topic, m.Properties, acl.Sub)
		}
	}
}

// checkRead returns an error unless an account may read a stored message. A nil account may read everything.
func (c *state) checkRead(a *acl.Account, topic string, p message.Properties) error {
	if a == nil {
		return nil
	}
	n := acl.Needs{Traces: c.settings().TraceTopicName}
	c.needOriginal(&n, topic, p, acl.Sub)
	if err := a.Allows(&n); err != nil {
		return err
	}
	return c.checkStoredReplies(a, &n)
}

// recheck returns a consumer's account, unless that has lost a right. The rules may change while a request waits.
func (c *state) recheck(s clients.Session, accessKey, topic, group string) (*acl.Account, error) {
	a, _ := c.accountOf(s, accessKey)
	if err := c.authorize(a, readerOf(topic).in(group)); err != nil {
		return nil, c.deny(err)
	}
	return a, nil
}

// originFilter judges the records that a consumer reads from a derived topic.
type originFilter struct {
	*state
	account      *acl.Account
	topic, group string
	shared       bool // the topic holds the retries of the group, and perhaps ended ones or those of others
}

// originFilterFor returns nil if the consumer gets every record of a topic.
func (c *state) originFilterFor(a *acl.Account, topic, group string) *originFilter {
	name, retries := strings.CutPrefix(topic, names.RetryPrefix)
	shared := retries && name == group
	limitedByOrigin := a != nil && origin.Derived(topic)
	if !shared && !limitedByOrigin {
		return nil
	}
	return &originFilter{c, a, topic, group, shared}
}

// judge reports whether a record is meant for the group. If so, the error tells that this consumer may not read it.
func (s *originFilter) judge(ctx context.Context, r *commitlog.Record) (meant bool, err error) {
	if s == nil {
		return true, nil
	}
	p := borrow(r.Properties)
	if s.shared && !origin.IsFor(s.group, s.topic, p) {
		return false, nil
	}
	if s.shared {
		place := pops.Place{GroupQueueKey: queueKeyOf(s.group, names.Queue{Topic: s.topic, ID: r.QueueID}), Offset: r.QueueOffset}
		if ended, _ := s.owner.Jobs.HasEnded(ctx, place); ended { // in doubt it comes again
			return false, nil
		}
	}
	return true, s.checkRead(s.account, string(r.Topic), p)
}

// cut ends a result before the first record that the consumer does not get. If the result starts with the retries of other
// groups, it loses its records, and Next skips those. If it starts with a forbidden record, cut refuses the consumer.
func (s *originFilter) cut(ctx context.Context, res rocketstore.GetResult) (rocketstore.GetResult, error) {
	if s == nil || len(res.Records) == 0 {
		return res, nil
	}
	meant, err := s.judge(ctx, &res.Records[0])
	if err != nil {
		return res, s.refuse(res.Offsets[0], err)
	}
	for n := 1; n < len(res.Records); n++ {
		if also, err := s.judge(ctx, &res.Records[n]); also != meant || err != nil {
			res.Records, res.Next = res.Records[:n], res.Offsets[n]
		}
	}
	if !meant {
		res.Records, res.Status = nil, rocketstore.NoMatchedMessage
	}
	return res, nil
}

func (s *originFilter) refuse(offset int64, why error) error {
	return s.deny(fmt.Errorf("%w, the origin of offset %d in %s: grant that right, or let an administrator move the group past it", why, offset, s.topic))
}

// checkMove returns the offset that a caller may give its group. It refuses to pass a message that the caller may not read,
// because the group's other consumers would lose it.
func (c *state) checkMove(ctx context.Context, who *Caller, group string, q names.Queue, to int64) (int64, error) {
	if who.account == nil || who.account.Admin || !origin.Derived(q.Topic) {
		return to, nil
	}
	from, begun := c.store.ConsumerOffset(q.Topic, group, q.ID)
	mayBeginAtEnd := !begun && !strings.HasPrefix(q.Topic, names.RetryPrefix)
	if to <= from || mayBeginAtEnd {
		return to, nil
	}
	first, end, err := c.bounds(ctx, q.Topic, q.ID)
	s := c.originFilterFor(who.account, q.Topic, group)
	for from, to = max(from, first), min(to, end); from < to && err == nil; {
		from, err = s.pass(ctx, q.ID, from, to)
	}
	return to, err
}

// pass checks the first records between two queue offsets, and returns the offset after them.
func (s *originFilter) pass(ctx context.Context, id int32, from, to int64) (next int64, err error) {
	req := rocketstore.GetRequest{Topic: s.topic, QueueID: id, Offset: from, Max: int(min(to-from, MaxPop))}
	return s.visit(ctx, req, func(r *commitlog.Record, offset int64) error {
		if _, err := s.judge(ctx, r); err != nil && offset < to {
			return s.refuse(offset, err)
		}
		return nil
	})
}
