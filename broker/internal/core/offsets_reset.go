package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// ResetRequest moves a group to another place in a topic.
type ResetRequest struct {
	Topic, Group string
	Time         int64 // ms; -1: the end
	Force        bool  // offsets may also move forward
	Queue        int32 // -1: all queues
	Offset       int64 // for one queue; -1: use the time
	Store        bool  // the group may be new or offline
}

// Position is an offset in a queue.
type Position struct {
	names.Queue
	Offset int64
}

// PositionsOf returns the targets in the row of a reset.
func PositionsOf(row *groupadmin.Row) (list []Position) {
	for _, m := range row.Moves {
		list = append(list, Position{names.Queue{Topic: row.Topic, ID: m.ID}, m.To})
	}
	return list
}

// Reset moves a group. The front passes the new offsets on to the members that it returns, so that they drop what they have fetched.
func (c *Offsets) Reset(ctx context.Context, who *Caller, r *ResetRequest) (list []Position, members []clients.Member, err error) {
	if err := c.admit(ctx, who, readerOf(r.Topic).in(r.Group).as(access.Update)); err != nil {
		return nil, nil, err
	}
	k := pops.Key{Topic: r.Topic, Name: r.Group}
	targets, err := c.targets(ctx, k, r)
	for i := 0; err == nil && i < len(targets.Moves); i++ {
		m := &targets.Moves[i]
		m.To, err = c.checkMove(ctx, who, r.Group, names.Queue{Topic: r.Topic, ID: m.ID}, m.To)
	}
	if err == nil {
		err = c.move(context.WithoutCancel(ctx), k, targets)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, m := range targets.Moves {
		list = append(list, Position{names.Queue{Topic: r.Topic, ID: m.ID}, m.To})
	}
	if r.Queue >= 0 {
		c.audit(who, "offset reset", "group", r.Group, "topic", r.Topic, "queue", r.Queue, "offset", list[0].Offset)
	} else {
		c.audit(who, "offsets reset", "group", r.Group, "topic", r.Topic, "time", r.Time, "force", r.Force)
	}
	return list, c.recordReset(r.Group, r.Topic, list), nil
}

// recordReset corrects the counters of a group, and returns those of its members that may read the topic.
func (c *state) recordReset(group, topic string, list []Position) []clients.Member {
	for _, p := range list {
		c.traffic.SetPullOffset(p.Topic, group, p.ID, p.Offset)
	}
	_, members := c.clients.Consumers(group)
	return slices.DeleteFunc(members, func(m clients.Member) bool { return !c.mayGet(m, readerOf(topic).in(group)) })
}

// targets translates a request.
func (c *Offsets) targets(ctx context.Context, k pops.Key, r *ResetRequest) (*backlog.Reset, error) {
	t, ok := c.topics.Get(r.Topic)
	switch {
	case !ok:
		return nil, refusal.Invalid.Errorf("[reset-offset] reset offset failed, no topic in this broker. topic=%s", r.Topic)
	case r.Queue >= max(t.ReadQueues, t.WriteQueues):
		return nil, fmt.Errorf("topic %s has no queue %d", r.Topic, r.Queue)
	}
	targets, err := c.owner.Targets(ctx, k, groupadmin.TimeOf(r.Time))
	if err != nil {
		return nil, err
	}
	if r.Queue >= 0 {
		return targets, c.narrow(ctx, r, targets)
	}
	if err := c.checkOnline(ctx, r, targets); err != nil || r.Force {
		return targets, err
	}
	targets.OnlyBack = true
	_, err = c.owner.Plan(ctx, k, targets)
	return targets, err
}

// checkOnline refuses a group without consumers to the tools before 5.x. They then commit the offsets themselves, which would
// not end a job.
func (c *Offsets) checkOnline(ctx context.Context, r *ResetRequest, targets *backlog.Reset) error {
	if !c.groups.Lacks(r.Group) && (r.Store || c.pops(r.Group, r.Topic)) {
		return nil
	}
	if len(c.parts().GroupOffsets(r.Topic, r.Group)) == 0 {
		return refusal.Invalid.Errorf("THe consumer group <%s> not exist", r.Group)
	}
	if _, _, online := c.clients.Subscription(r.Group, r.Topic); online {
		return nil
	}
	for _, m := range targets.Moves {
		c.owner.Settle(ctx, queueKeyOf(r.Group, names.Queue{Topic: r.Topic, ID: m.ID}))
	}
	return refusal.Offline.Errorf("Consumer not online, so can not reset offset, Group: %s Topic: %s Timestamp: %d", r.Group, r.Topic, r.Time)
}

// pops reports whether a group has POP consumers, or their work.
func (c *Offsets) pops(group, topic string) bool {
	_, members := c.clients.Consumers(group)
	return len(c.owner.Jobs.Left(func(k pops.Key) bool { return k == pops.Key{Topic: topic, Name: group} })) > 0 ||
		c.popping.Has(pop.Key{Topic: topic, Group: group}) || slices.ContainsFunc(members, func(m clients.Member) bool { return m.Pops })
}

// narrow keeps the one queue that a request names. The group need not be online.
func (c *Offsets) narrow(ctx context.Context, r *ResetRequest, targets *backlog.Reset) error {
	if c.groups.Lacks(r.Group) {
		return noGroup(r.Group)
	}
	if err := c.checkGroup(r.Group); err != nil && !names.StoreGroup(r.Group) {
		return err
	}
	m := backlog.Move{ID: r.Queue}
	if i := slices.IndexFunc(targets.Moves, func(m backlog.Move) bool { return m.ID == r.Queue }); i >= 0 {
		m = targets.Moves[i]
	}
	if r.Offset != -1 {
		first, end, err := c.bounds(ctx, r.Topic, r.Queue)
		m.To, targets.Time = r.Offset, math.MaxInt64
		if m.To >= 0 && c.isCompacted(r.Topic) { // any round may raise the minimum
			m.To = max(m.To, first)
		}
		if err != nil || m.To < first || m.To > end {
			return cmp.Or(err, fmt.Errorf("offset %d is outside the queue: want %d to %d", m.To, first, end))
		}
	}
	targets.Moves, targets.Partial = []backlog.Move{m}, true
	return nil
}

// move lets the store reset a group. It only sets the offsets of a system group, in a retry topic of POP, or if the store cannot do more.
func (c *Offsets) move(ctx context.Context, k pops.Key, targets *backlog.Reset) error {
	if c.owner.Check(k) == nil {
		if _, err := c.owner.Reset(ctx, k, targets); !c.onlyOffsetsMove(err) {
			return popRefusal(err)
		}
	}
	for _, m := range targets.Moves {
		c.parts().SetOffset(k.Topic, k.Name, m.ID, m.To)
	}
	return c.secureOffsets()
}

// onlyOffsetsMove reports and logs that a full disk has kept the store from writing a change of a group.
func (c *state) onlyOffsetsMove(err error) bool {
	only := errors.Is(err, rocketstore.ErrDiskFull)
	if only {
		c.log.Warn("only the group's offsets change, and its retries stay; repeat the request later", "err", err)
	}
	return only
}
