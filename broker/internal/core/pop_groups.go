package core

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// queue begins a use of the pop's work queue.
func (p *Pop) queue(ctx context.Context) (*pop.Queue, error) {
	c := p.pops
	if q := c.popping.Use(p.key); q != nil {
		if q.Ordered == p.ordered {
			return q, nil
		}
		q.Release()
	}
	defer c.uses.enter(p.key.Topic).RUnlock()
	return c.popping.Open(p.owner, p.key, p.ordered, func(k pop.Key) error { return c.begin(context.WithoutCancel(ctx), k, p.fromStart) })
}

// queueOf begins a use of a receipt's work queue. After a restart, a receipt may come before any pop.
func (c *Pops) queueOf(by share.Owner, k pop.Key, r Receipt) (*pop.Queue, error) {
	if q := c.popping.Use(k); q != nil {
		return q, nil
	}
	defer c.uses.enter(k.Topic).RUnlock()
	return c.popping.Open(by, k, r.Ordered, func(k pop.Key) error {
		if c.groups.Lacks(k.Group) || len(c.parts().GroupOffsets(k.Topic, k.Group)) == 0 {
			return refusal.Expired.Errorf("the receipt is not valid: group %s has popped nothing from topic %s", k.Group, k.Topic)
		}
		return nil
	})
}

// begin gives a new group its offsets. They are made durable, because a later beginning would skip messages.
// A queue that the topic gets later is read from its start.
func (c *Pops) begin(ctx context.Context, k pop.Key, fromStart bool) (err error) {
	t, exists := c.topics.Get(k.Topic)
	switch {
	case !exists:
		return noTopic(k.Topic)
	case c.groups.Lacks(k.Group):
		return noGroup(k.Group)
	case len(c.parts().GroupOffsets(k.Topic, k.Group)) > 0:
		return nil
	}
	offsets := make([]int64, t.ReadQueues)
	for id := range t.ReadQueues {
		if offsets[id], err = c.beginning(ctx, k.Topic, id, fromStart); err != nil {
			return err
		}
		if offsets[id], err = c.owner.Start(queueKeyOf(k.Group, names.Queue{Topic: k.Topic, ID: id}), offsets[id]); err != nil {
			return err
		}
	}
	for id := range t.ReadQueues {
		c.parts().SetOffset(k.Topic, k.Group, id, offsets[id])
	}
	return c.secureOffsets()
}

// beginning returns where a new group begins. As in RocketMQ, it gets all of a young queue, and the last message of an old one.
func (c *Pops) beginning(ctx context.Context, topic string, id int32, fromStart bool) (int64, error) {
	first, end, err := c.bounds(ctx, topic, id)
	if err != nil || fromStart {
		return first, err
	}
	origin, err := c.parts().Removals().Origin(topic, id)
	if err != nil {
		return 0, err
	}
	if origin == 0 && c.parts().Removals().DeletedAt(topic) > 0 { // its new start is no longer known, so skip nothing recent
		origin = first
	}
	young, err := (&Offsets{c.state}).wholeQueueInMemory(ctx, topic, id, origin)
	if err != nil {
		return first, err
	}
	if young && !c.settings().PopFromEnd {
		return first, nil
	}
	return max(first, end-1), nil
}

// TendPops saves new groups, closes the idle work queues, lists the topics that the others have begun, and moves retries.
// Call it each second.
func (c *Core) TendPops(ctx context.Context) {
	_ = c.saveTables() // Save reports a persistent failure
	c.handOverRetries(ctx)
	for _, k := range c.popping.Sweep() {
		c.listCopies(k)
	}
}

// listCopies creates the topics of a group's retries and dead letters once they have messages. Dead letters need the retry topic
// too, because tools send them there. The store delivers retries also if there is no room to list their topic.
func (c *state) listCopies(k pop.Key) {
	retries, dead := jobs.RetryTopic(k.Topic, k.Group), names.DeadLetterPrefix+k.Group
	for _, topic := range [...]string{retries, dead} {
		lock := c.uses.enter(topic)
		needed := func() bool { return !c.isEmpty(topic) || !c.isEmpty(dead) }
		if c.topics.Lacks(topic) && needed() && len(topic) <= c.dialect.MaxRetryTopicLength && c.topics.HasSpareRoom(topic) {
			made, err := c.topics.CreateAll([]*config.Topic{meta.PlainTopic(topic, 1)})
			c.announce(made, topic, 1)
			if err != nil {
				c.log.Warn("cannot list a topic of a POP group; will retry", "topic", topic, "err", err)
			}
		}
		lock.RUnlock()
	}
}

// listJobs saves what RocketMQ needs to continue a work queue, before the store writes the records. It takes no lock of a topic,
// because a deletion holds that while it closes the topic's work queues.
func (c *state) listJobs(l listing.Listing, first bool) (err error) {
	if first {
		err = c.groups.Create(share.Owner{}, []string{l.Name})
	} else if c.groups.Lacks(l.Name) {
		return nil // an administrator has deleted it
	}
	var missing []*config.Topic
	add := func(topic string, queues int32, needed bool) {
		if needed && c.topics.Lacks(topic) && len(topic) <= c.dialect.MaxRetryTopicLength && c.topics.HasSpareRoom(topic) {
			missing = append(missing, meta.PlainTopic(topic, queues))
		}
	}
	add(l.Topic, min(l.Queues, meta.MaxQueues), l.Open && l.Queues > 0)
	add(jobs.RetryTopic(l.Topic, l.Name), 1, l.Retries || l.Dead)
	add(l.DeadLetters(), 1, l.Dead)
	add(l.Letters, 1, l.Letters != "")
	made, failure := c.topics.CreateAll(missing)
	if made {
		c.log.Info("topics of a work queue created", "topic", l.Topic, "group", l.Name, "topics", len(missing))
		c.host.TopicsChanged()
	}
	err = errors.Join(err, failure)
	if l.Urgent {
		err = errors.Join(err, c.saveTables())
	}
	return err
}

// isEmpty reports whether a topic's queue 0 has no message.
func (c *state) isEmpty(topic string) bool {
	first, end, err := c.bounds(context.Background(), topic, 0)
	return err == nil && first >= end
}
