package core

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// LocateRequest asks for this broker's part of a topic.
type LocateRequest struct {
	Topic string
	Group string // empty unless a consumer asks for its assignment
	// Create, if not nil, is called for a missing topic, and reports whether to create it.
	Create func() bool
}

// Location is this broker's part of a topic.
type Location struct {
	Site    *meta.Site // without endpoints; nil if the topic is not here
	Type    string     // the attribute message.type
	Ordered bool       // the group consumes in order
}

// Locate describes a topic for a caller that may send to it or read it.
func (c *Topics) Locate(ctx context.Context, who *Caller, r *LocateRequest) (l Location, err error) {
	needs := readerOf(r.Topic)
	if r.Group != "" {
		needs = needs.in(r.Group)
	} else if c.authorize(who.account, needs) != nil {
		needs = c.writerOf(r.Topic)
	}
	if err := c.admit(ctx, who, needs); err != nil || meta.Hidden(r.Topic) {
		return l, err
	}
	o := c.settings()
	creatable := r.Create != nil && c.topics.Lacks(r.Topic) && !o.NoAutoTopics && !c.isSystemTopic(r.Topic)
	if creatable && r.Create() {
		if err := c.createForAllTypes(who.Owner(), r.Topic); err != nil {
			return l, err
		}
	}
	if t, ok := c.topics.Spec(r.Topic); ok {
		l.Site = &meta.Site{Broker: o.Name, ReadQueues: t.ReadQueueNums, WriteQueues: t.WriteQueueNums, Perm: t.Perm & o.Permission}
		l.Type = t.Attributes["message.type"]
	}
	g, _ := c.groups.Get(r.Group)
	l.Ordered = g.Ordered
	return l, nil
}

// createForAllTypes creates and registers a topic. A group's own topics get the one queue that the broker would give them.
func (c *Topics) createForAllTypes(by share.Owner, name string) error {
	if origin.OfGroup(name) {
		_, err := c.ensureTopic(by, name, 1)
		return err
	}
	t := meta.PlainTopic(strings.Clone(name), min(clientDefaultQueues, c.settings().DefaultTopicQueues))
	t.Attributes.Set("message.type", "MIXED")
	_, made, err := c.topics.Add(by, t)
	c.announce(made, name, t.WriteQueues)
	return err
}

// MayRecall admits a recall that another broker will carry out.
func (c *Sends) MayRecall(ctx context.Context, who *Caller, topic string) error {
	return c.admit(ctx, who, c.writerOf(topic))
}
