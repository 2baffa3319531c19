package core

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/broker/internal/waiting"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Reads are the operations that return messages.
type Reads struct {
	*state
	lists sync.Pool // *[][]byte for the records of one read
}

// PullRequest asks for the messages of one queue.
type PullRequest struct {
	Group, Topic string
	QueueID      int32
	Offset       int64
	Count        int
	Large        bool          // see Settings.PullLimits
	MaxBytes     int           // the most that the front can send at once; the first message may exceed it
	Wait         time.Duration // for a message, if there is none

	Commits      bool // the pull also commits CommitOffset
	CommitOffset int64

	// Without a filter of its own, a pull uses its member's or its group's subscription, which must have at least this Version.
	OwnFilter, SQL bool
	Expression     string
	Version        int64
}

// MaxWait bounds the wait that a client may ask for.
const MaxWait = 5 * time.Minute

// standbyPullWait limits how long a follower holds a pull, so that the consumer soon returns to a leader.
const standbyPullWait = 500 * time.Millisecond

// Pull checks a pull and commits the offset that it carries. The front then reads it, when it has room for the answer.
func (c *Reads) Pull(ctx context.Context, who *Caller, r *PullRequest) (*Pull, error) {
	if err := c.admit(ctx, who, readerOf(r.Topic).in(r.Group).readOnly()); err != nil {
		return nil, err
	}
	count, bytes := c.settings().PullLimits(r.Large)
	p := &Pull{
		reads: c, owner: who.Owner(), session: who.session, accessKey: who.accessKey, group: r.Group, count: min(max(r.Count, 1), count), enough: bytes,
		wish: waiting.Wish{Topic: r.Topic, QueueID: r.QueueID, From: r.Offset}, asked: r.Offset, wait: min(r.Wait, MaxWait), maxBytes: r.MaxBytes,
	}
	if c.follows() {
		if r.Commits { // clients do not commit at a broker that they know as a slave
			return nil, refusal.Unavailable.Errorf("the pull commits an offset, but %s", slaveRemark)
		}
		p.wait = min(p.wait, standbyPullWait)
	}
	if o := c.settings(); o.NoLongPolling {
		p.wait = min(p.wait, o.ShortPolling)
	}
	g, err := c.groupForPull(r.Group, r.Topic, who)
	if err != nil {
		return nil, err
	}
	if r.Commits {
		defer c.uses.enter(r.Topic).RUnlock()
	}
	if _, err := c.checkQueue(p.Queue()); err != nil {
		return nil, err
	}
	if err := c.setFilter(p, r, &g); err != nil {
		return nil, err
	}
	c.pullers.set(pop.Key{Topic: r.Topic, Group: r.Group}, true)
	if r.Commits {
		if err := c.commit(ctx, who, r.Group, p.Queue(), r.CommitOffset); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// groupForPull returns a group that may read a topic. With a creator, it may create the group.
// The order of all checks of a pull is RocketMQ's.
func (c *state) groupForPull(group, topic string, creator *Caller) (g meta.ConsumerGroup, err error) {
	if c.settings().Permission&config.PermRead == 0 {
		return g, refusal.Forbidden.Errorf("the broker[%s] pulling message is forbidden", c.settings().AdvertisedIP)
	}
	g, known := c.groups.Get(group)
	if !known && creator != nil {
		g, known, err = c.findGroup(creator.Owner(), group)
	}
	switch {
	case err != nil:
		return g, err
	case !known:
		return g, noGroup(group)
	case !g.Enabled:
		return g, refusal.Forbidden.Errorf("subscription group no permission, %s", group)
	case !c.groups.MayPull(group, topic):
		return g, refusal.Forbidden.Errorf("group %s is forbidden to read topic %s", group, topic)
	}
	return g, nil
}

// checkQueue returns the topic of a queue that can be read.
func (c *state) checkQueue(q names.Queue) (t meta.Topic, err error) {
	t, exists := c.topics.Get(q.Topic)
	switch {
	case !exists && names.ValidLight(q.Topic):
		err = refusal.NoTopic.Errorf("topic[%s] not exist: set enableLmq=true to serve light queues", q.Topic)
	case !exists:
		err = refusal.NoTopic.Errorf("topic[%s] not exist, apply first please!", q.Topic)
	case t.Perm&config.PermRead == 0:
		err = refusal.Forbidden.Errorf("the topic[%s] pulling message is forbidden", q.Topic)
	case q.ID < 0 || q.ID >= t.ReadQueues:
		err = refusal.BadName.Errorf("queueId[%d] is illegal, topic:[%s] topicConfig.readQueueNums:[%d]", q.ID, q.Topic, t.ReadQueues)
	}
	return t, err
}

// checkReadable repeats both checks for a pull or a pop that is under way.
func (c *state) checkReadable(group string, q names.Queue) (meta.Topic, error) {
	if _, err := c.groupForPull(group, q.Topic, nil); err != nil {
		return meta.Topic{}, err
	}
	return c.checkQueue(q)
}

// setFilter gives a pull its own filter, or else a subscription from the heartbeats.
func (c *Reads) setFilter(p *Pull, r *PullRequest, g *meta.ConsumerGroup) (err error) {
	if r.OwnFilter {
		if r.SQL {
			p.selector, err = c.selector(p.owner, r.Expression)
			return err
		}
		p.wish.Tags, err = parseTags(r.Expression)
		return err
	}
	s, broadcast, connected := c.clients.SubscriptionOf(p.session, r.Group, r.Topic)
	switch {
	case !connected:
		return refusal.NoSubscription.Errorf("the consumer's group info not exist, %s", r.Group)
	case broadcast && !g.Broadcast:
		return refusal.Forbidden.Errorf("the consumer group[%s] can not consume by broadcast way", r.Group)
	case s == nil:
		return refusal.NoSubscription.Errorf("the consumer's subscription not exist, group %s topic %s", r.Group, r.Topic)
	case s.Version < r.Version:
		return refusal.StaleSubscription.Errorf("the consumer's subscription not latest, group %s topic %s", r.Group, r.Topic)
	}
	return p.filterBy(s)
}

// filterBy gives a pull the filter of a subscription.
func (p *Pull) filterBy(s *clients.Subscription) (err error) {
	if s.Err != nil {
		return s.Err
	}
	var selector *filter.Selector
	if s.SQL {
		if selector, err = p.reads.selector(p.owner, s.Expression); err != nil {
			return err
		}
	}
	p.subscription, p.selector, p.wish.Tags = s, selector, s.Filter
	return nil
}

// renewFilter follows a subscription that has changed while the pull waited. It returns to what the old filter has passed over.
func (p *Pull) renewFilter() error {
	if p.subscription == nil {
		return nil
	}
	s, _, _ := p.reads.clients.SubscriptionOf(p.session, p.group, p.wish.Topic)
	if s == nil || s.SameFilter(p.subscription) {
		return nil
	}
	p.wish.From, p.passed = p.asked, false
	return p.filterBy(s)
}

// parseTags returns the hashes of a request's tags, or nil for all messages.
func parseTags(expression string) (filter.TagCodes, error) {
	if expression != "" && strings.ReplaceAll(expression, "||", "") == "" {
		return nil, refusal.BadFilter.Errorf("parse the consumer's subscription failed: %s", expression)
	}
	return filter.ParseTags(expression), nil
}
