package core

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/network"
)

// SetMode sets whether a group pulls or pops a topic. It concerns the consumers that ask the broker for their queues.
func (c *Members) SetMode(ctx context.Context, who *Caller, topic, group string, mode config.RequestMode) error {
	if err := c.admitToProgress(ctx, who, topic, group); err != nil {
		return err
	}
	if strings.HasPrefix(topic, names.RetryPrefix) {
		return refusal.Forbidden.Errorf("a retry topic is always pulled: set the mode of the group's normal topic")
	}
	if _, ok := c.topics.Get(topic); !ok {
		return noTopic(topic)
	}
	if _, known, err := c.findGroup(who.Owner(), group); err != nil {
		return err
	} else if !known {
		return noGroup(group)
	}
	if err := c.modes.Set(topic, group, mode); err != nil {
		return err
	}
	c.audit(who, "request mode set", "topic", topic, "group", group, "pop", mode.Pop, "share", mode.Share)
	g, _ := c.groups.Get(group)
	c.notify(strings.Clone(group), g.Notify) // pulls and pops of one group repeat each other's messages, so all should switch now
	return nil
}

// AssignmentRequest asks for a consumer's queues. The values are spelled as in RocketMQ.
type AssignmentRequest struct{ Topic, Group, Client, Strategy, Model string }

// Assignment lists the queues that a consumer pulls or pops. The queue id -1 stands for all queues of a broker.
type Assignment struct {
	Queues []network.Queue
	Pop    bool
}

// Assign returns a consumer's share of a topic's queues on all brokers. For pulls, the client would compute the same.
func (c *Members) Assign(ctx context.Context, who *Caller, a *AssignmentRequest) (Assignment, error) {
	if err := c.admit(ctx, who, readerOf(a.Topic).in(a.Group)); err != nil {
		return Assignment{}, err
	}
	queues, alone, err := c.host.QueuesOf(ctx, a.Topic)
	if t, ok := c.topics.Get(a.Topic); ok && alone {
		queues = meta.ReadableQueues(c.settings().Name, a.Topic, t.ReadQueues, t.Perm)
	}
	if err != nil || a.Model == "BROADCASTING" {
		return Assignment{Queues: queues}, err
	}
	mode, set := c.modes.Get(a.Topic, a.Group)
	if !set && !strings.HasPrefix(a.Topic, names.RetryPrefix) {
		mode = c.settings().DefaultMode
	}
	if !c.settings().NoBalancing {
		queues, err = c.shareOf(a, mode, queues)
	}
	return Assignment{queues, mode.Pop}, err
}

func (c *Members) shareOf(a *AssignmentRequest, mode config.RequestMode, queues []network.Queue) (own []network.Queue, err error) {
	divide := convention.AllocateAverage[network.Queue]
	if a.Strategy == "AVG_BY_CIRCLE" {
		divide = convention.AllocateCircle
	} else if a.Strategy != "AVG" {
		return nil, fmt.Errorf("strategy %.80q is not supported: want AVG or AVG_BY_CIRCLE, or clientRebalance=true", a.Strategy)
	}
	_, members := c.clients.Consumers(a.Group)
	members = slices.CompactFunc(members, func(x, y clients.Member) bool { return x.ID == y.ID })
	i, n := slices.IndexFunc(members, func(m clients.Member) bool { return m.ID == a.Client }), len(members)
	switch {
	case mode.Pop && (mode.Share <= 0 || int(mode.Share) >= n-1):
		return wholeBrokers(queues), nil
	case i < 0 || len(queues) == 0:
		return nil, nil
	case !mode.Pop:
		return divide(queues, i, n), nil
	case n > len(queues): // no consumer stays idle
		return []network.Queue{queues[i%len(queues)]}, nil
	}
	for next := range int(mode.Share) + 1 {
		own = append(own, divide(queues, (i+next)%n, n)...)
	}
	return own, nil
}

// wholeBrokers returns queue -1 of each broker in a sorted list.
func wholeBrokers(queues []network.Queue) []network.Queue {
	queues = slices.Clone(queues)
	for i := range queues {
		queues[i].QueueID = -1
	}
	return slices.Compact(queues)
}
