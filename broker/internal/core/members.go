package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// Members are the operations by which clients join their groups, find one another and share the queues.
type Members struct {
	*state
	notices *clients.Notices
}

// Heartbeat lists the groups of a client.
type Heartbeat struct {
	ClientID, Language string
	Version            int32 // see [clients.Member]
	Pops               bool  // see [clients.Member]
	Producers          []string
	Consumers          []*clients.Consumer
}

func (h *Heartbeat) needs(n *acl.Needs) {
	for _, d := range h.Consumers {
		n.Group(d.Group)
		for topic := range d.Subscriptions {
			n.Topic(asReadBy(d.Group, topic), acl.Sub)
		}
	}
}

// Join makes the caller a member of its groups, or renews that.
func (c *Members) Join(ctx context.Context, who *Caller, h *Heartbeat) error {
	if err := c.admit(ctx, who, anyAccount().and(h.needs).readOnly()); err != nil {
		return err
	}
	m := clients.Member{
		Session: who.session, ID: strings.Clone(h.ClientID), Language: h.Language, Version: h.Version, Seen: time.Now(),
		AccessKey: strings.Clone(who.accessKey), Pops: h.Pops, Owner: who.Owner(),
	}
	made, err := c.createGroups(m.Owner, h.Consumers)
	if made {
		c.host.TopicsChanged()
	}
	if err != nil {
		return err
	}
	var refused error // the client's other groups go on
	for _, d := range h.Consumers {
		g, known, err := c.findGroup(m.Owner, d.Group)
		if err != nil {
			refused = err
			continue
		}
		if !known {
			c.log.Warn("heartbeat from an unknown group", "group", d.Group, "peer", who.session.RemoteAddr())
			continue
		}
		changed, err := c.clients.JoinConsumer(d, m)
		if errors.Is(err, clients.ErrForeignID) {
			refused = c.deny(fmt.Errorf("not permitted: %w", err))
			continue
		}
		if err != nil {
			return err
		}
		if changed {
			c.log.Info("consumer group changed", "group", d.Group, "client", m.ID, "peer", who.session.RemoteAddr())
			c.notify(d.Group, g.Notify)
		}
	}
	for _, group := range h.Producers {
		c.clients.JoinProducer(group, m)
	}
	return refused
}

// createGroups creates missing groups, if allowed, and their retry topics. It reports whether it created a topic.
func (c *Members) createGroups(by share.Owner, consumers []*clients.Consumer) (made bool, err error) {
	if c.follows() {
		return false, nil
	}
	var groups []string
	for _, d := range consumers {
		groups = append(groups, d.Group)
	}
	if !c.settings().NoAutoGroups {
		if err := c.groups.Create(by, groups); err != nil && refusal.KindOf(err) == refusal.None { // findGroup repeats a refusal
			return false, err
		}
	}
	var retries []*config.Topic
	for _, name := range groups {
		if g, known := c.groups.Get(name); known && meta.ValidGroup(name) {
			retries = append(retries, meta.PlainTopic(names.RetryPrefix+name, max(g.RetryQueues, 1)))
		}
	}
	made, err = c.topics.CreateRetries(retries)
	return made, meta.UnlessDiskFull(err)
}

// Leave takes the caller out of a producer group and a consumer group. Either name may be empty.
func (c *Members) Leave(ctx context.Context, who *Caller, producerGroup, consumerGroup string) error {
	r := anyAccount()
	if consumerGroup != "" {
		r = memberOf(consumerGroup)
	}
	if err := c.admit(ctx, who, r.readOnly()); err != nil {
		return err
	}
	if producerGroup != "" {
		c.clients.LeaveProducer(producerGroup, who.session)
	}
	if consumerGroup != "" && c.clients.LeaveConsumer(consumerGroup, who.session) {
		g, known := c.groups.Get(consumerGroup)
		c.notify(consumerGroup, !known || g.Notify)
	}
	return nil
}

// notify schedules a notice that a group's members or topics have changed.
func (c *Members) notify(group string, wanted bool) {
	if wanted && !c.follows() && !c.settings().NoNotify {
		c.notices.Add(group)
	}
}

// List returns the ids of a consumer group's members, encoded as for [clients.Registry.MemberList].
func (c *Members) List(ctx context.Context, who *Caller, group string, encode func(ids []string) []byte) ([]byte, error) {
	if err := c.admit(ctx, who, memberOf(group).as(access.Sub|access.Get)); err != nil {
		return nil, err
	}
	list := c.clients.MemberList(group, encode)
	if list == nil {
		return nil, refusal.Invalid.Errorf("no consumer for this group, %s", group)
	}
	return list, nil
}

// Consuming returns a group's subscription to a topic, which may be nil, and the group's members.
func (c *Members) Consuming(ctx context.Context, who *Caller, group, topic string) (*clients.Subscription, []clients.Member, error) {
	if err := c.admit(ctx, who, readerOf(topic).in(group).as(access.Get).readOnly()); err != nil {
		return nil, nil, err
	}
	d, members := c.clients.Consumers(group)
	return d.Subscriptions[topic], members, nil
}

// Find returns a consumer, so that the front can ask it about its state.
func (c *Members) Find(ctx context.Context, who *Caller, group, client string) (clients.Member, error) {
	if err := c.admit(ctx, who, memberOf(group).as(access.Get).readOnly()); err != nil {
		return clients.Member{}, err
	}
	return c.find(group, client)
}

func (c *Members) find(group, client string) (clients.Member, error) {
	_, members := c.clients.Consumers(group)
	members = slices.DeleteFunc(members, func(m clients.Member) bool { return m.ID != client })
	if len(members) == 0 {
		return clients.Member{}, refusal.Invalid.Errorf("The Consumer <%s> <%s> not online", group, client)
	}
	holder := slices.IndexFunc(members, func(m clients.Member) bool { return !m.Pops }) // a client that only pops may have any id
	return members[max(holder, 0)], nil
}

// DirectRequest asks that one consumer handle one message now. The topic may be empty.
type DirectRequest struct{ Group, Client, Topic, OffsetID string }

// Direct returns the consumer, and the record that the front passes to it. Both the caller and the consumer must be allowed to read it.
func (c *Members) Direct(ctx context.Context, who *Caller, d DirectRequest) (m clients.Member, record []byte, err error) {
	r := memberOf(d.Group)
	_, offset, invalid := message.ParseOffsetID(d.OffsetID)
	if invalid == nil {
		r = r.and(c.toRead(offset))
	}
	if err := c.admit(ctx, who, r); err != nil {
		return m, nil, err
	}
	m, err = c.find(d.Group, d.Client)
	if err = cmp.Or(err, invalid); err == nil {
		record, err = c.rawOf(who, d.Topic, offset)
	}
	if err == nil && !c.mayGet(m, r) {
		return m, nil, c.deny(fmt.Errorf("not permitted: the account of consumer %.80q may not read this message", m.ID))
	}
	return m, record, err
}

// Poppers returns the list in which a front records the pops that the core has accepted.
func (c *Core) Poppers() *clients.Poppers { return c.poppers }

// Disconnected takes a session that has ended out of all groups.
func (c *Core) Disconnected(s clients.Session) {
	c.poppers.Lost(s)
	for _, group := range c.clients.Lost(s) {
		c.Members.notify(group, true)
	}
}

// CloseSilent ends the sessions that have sent no heartbeat for some time.
func (c *Core) CloseSilent(timeout time.Duration) {
	c.poppers.Expire(time.Now().Add(-timeout))
	for _, s := range c.clients.Silent(time.Now().Add(-timeout)) {
		c.log.Warn("closing a client that sends no heartbeats", "peer", s.RemoteAddr())
		s.Close()
	}
}

// Notify tells consumers about the changes of their groups, until ctx ends.
func (c *Core) Notify(ctx context.Context) { c.Members.notices.Run(ctx) }
