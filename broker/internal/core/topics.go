package core

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// Topics are an administrator's operations on topics.
type Topics struct{ *state }

// Save creates or updates all topics, or none if one is invalid.
func (c *Topics) Save(ctx context.Context, who *Caller, list []meta.TopicSpec) error {
	var named []string
	for i := range list {
		named = append(named, list[i].Name)
	}
	if err := c.admitManager(ctx, who, access.Topic, access.Create, named...); err != nil {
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
		if err := c.claimFolder(t.Name); err != nil {
			return err
		}
	}
	err := c.putTopics(ctx, list) // on a full disk, the table may have changed all the same
	if slices.ContainsFunc(list, func(t meta.TopicSpec) bool { return c.topics.Age(t.Name) > 0 }) {
		err = errors.Join(err, c.followAges(context.WithoutCancel(ctx)))
	}
	return err
}

// claimFolder refuses a topic for which the store's directory can have no folder.
func (c *state) claimFolder(topic string) error {
	if refused, ok := errors.AsType[*commitlog.LimitError](c.parts().Encoder().ClaimFolder(topic)); ok {
		return refusal.BadName.Errorf("%s", refused.Text)
	}
	return nil // after a failed read, the first put asks again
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

// ensureTopic creates and registers a missing topic that the broker needs.
func (c *state) ensureTopic(by share.Owner, name string, queues int32) (meta.Topic, error) {
	t, made, err := c.topics.Ensure(by, name, queues)
	c.announce(made, name, queues)
	return t, err
}

// announce logs and registers a topic if it was just made, even if it is not saved yet.
func (c *state) announce(made bool, topic string, queues int32) {
	if made {
		c.log.Info("topic created", "topic", topic, "queues", queues)
		c.host.TopicsChanged()
	}
}
