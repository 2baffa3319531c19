package core

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/message"
)

// Topics are an administrator's operations on topics.
type Topics struct{ *state }

// Save creates or updates all topics, or none if one is invalid.
func (c *Topics) Save(ctx context.Context, who *Caller, list []meta.TopicSpec) error {
	if err := c.admit(ctx, who, administrator()); err != nil {
		return err
	}
	if err := c.configuring.Do(ctx, func() error { return c.saveValid(ctx, list) }); err != nil {
		return err
	}
	for _, t := range list {
		c.audit(who, "topic saved", "topic", t.Name, "read", t.ReadQueueNums, "write", t.WriteQueueNums, "perm", t.Perm, "order", t.Order)
	}
	c.host.TopicsChanged()
	return nil
}

func (c *Topics) saveValid(ctx context.Context, list []meta.TopicSpec) error {
	for _, t := range list {
		switch read, write := t.ReadQueueNums, t.WriteQueueNums; {
		case !message.ValidTopic(t.Name) || len(t.Name) > meta.MaxTopicLength:
			return refusal.BadName.Errorf("The specified topic %q is invalid: want 1 to %d letters, digits and %%, |, - or _", t.Name, meta.MaxTopicLength)
		case c.isSystemTopic(t.Name):
			return refusal.BadName.Errorf("The topic[%s] is conflict with system topic.", t.Name)
		case min(read, write) < 0, max(read, write) > meta.MaxQueues, t.Perm&^(config.PermRead|config.PermWrite|config.PermInherit) != 0:
			return refusal.Invalid.Errorf("topic %s: %d read and %d write queues, perm %d: want 0 to %d queues and perm 0 to 7",
				t.Name, read, write, t.Perm, meta.MaxQueues)
		}
		if err := c.checkAttributes(&t); err != nil {
			return err
		}
	}
	err := c.putTopics(ctx, list) // on a full disk, the table may have changed all the same
	if slices.ContainsFunc(list, func(t meta.TopicSpec) bool { return c.topics.Age(t.Name) > 0 }) {
		err = errors.Join(err, c.followAges(context.WithoutCancel(ctx)))
	}
	return err
}

// putTopics creates or updates topics, whose Attributes are changes.
func (c *Topics) putTopics(ctx context.Context, list []meta.TopicSpec) error {
	if slices.ContainsFunc(list, func(t meta.TopicSpec) bool {
		_, named := meta.AttributeChanges(t.Attributes).Policy()
		return named
	}) {
		return c.putWithPolicies(ctx, list)
	}
	return c.topics.Edit(meta.Set(list))
}

// Delete removes a topic with its messages and offsets. The warning says if those have to stay.
//
// The messages go before the table's entry, so a crash in between leaves an empty topic that is still listed. In the other
// order, a new topic of the same name would get the old messages.
func (c *Topics) Delete(ctx context.Context, who *Caller, name string) (warning string, err error) {
	if err := c.admit(ctx, who, administrator()); err != nil {
		return "", err
	}
	if c.isSystemTopic(name) || name == "" {
		return "", refusal.BadName.Errorf("The topic[%s] is conflict with system topic.", name)
	}
	lock := c.uses.of(name)
	lock.Lock()
	defer lock.Unlock()
	c.popping.Drop(func(k pop.Key) bool { return k.Topic == name || jobs.RetryTopic(k.Topic, k.Group) == name })
	groups := c.store.ConsumerGroups(name)
	was := !c.topics.Lacks(name)  // the store removes the entry of a compacted topic
	if message.ValidTopic(name) { // an edited table may list any name
		err = c.store.DeleteTopic(context.WithoutCancel(ctx), name)
	}
	if c.member != nil && errors.Is(err, errors.ErrUnsupported) && !c.isCompacted(name) { // compaction files would stay for good
		const kept = "the topic's messages and offsets stay; delete it again when all members can remove them"
		c.log.Warn(kept, "topic", name, "err", err)
		warning = kept + ": " + err.Error()
	} else if err != nil {
		return "", err
	}
	if err := c.unlistRetries(name, groups); err != nil {
		return "", err
	}
	if _, err := c.topics.Remove(name); err != nil {
		return "", err
	}
	c.traffic.Forget(func(k rates.Key) bool { return k.Topic == name })
	c.audit(who, "topic deleted", "topic", name, "listed", was)
	if was {
		c.host.TopicsChanged()
	}
	return warning, nil
}

// ensureTopic creates and registers a missing topic that the broker needs.
func (c *state) ensureTopic(name string, queues int32) (meta.Topic, error) {
	t, made, err := c.topics.Ensure(name, queues, config.PermRead|config.PermWrite)
	if made {
		c.log.Info("topic created", "topic", name, "queues", queues)
		c.host.TopicsChanged()
	}
	return t, err
}
