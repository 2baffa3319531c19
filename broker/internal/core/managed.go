package core

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Rights follow the message in administration too. A change of a group or of a derived topic can destroy or hold up the messages
// of other topics. RocketMQ asks only for the named thing. Two rules add to that:
//
//   - The retry topic of a POP group needs the action on that group and on its topic, because its name is theirs.
//   - No policy may deny the action on a topic whose messages the change concerns. It need not allow it, so an account that has
//     only "Group:shop*" still deletes its groups.
//
// For example, an account may do everything except with the topic Wages, which the group Clerks consumes. It can then delete
// neither Clerks, nor %RETRY%Clerks_Wages, nor %DLQ%Clerks.

// admitManager admits a caller that may apply an action to things as a whole.
func (c *state) admitManager(ctx context.Context, who *Caller, kind access.Kind, action access.Actions, list ...string) error {
	err := c.admit(ctx, who, c.managerOf(kind, action, list...))
	if err != nil || !who.account.DeniesAny(action) {
		return err
	}
	if kind == access.Topic {
		return c.spareTopics(ctx, who, action, list...)
	}
	var topics []string
	for _, group := range list {
		topics = append(topics, c.parts().ConsumedTopics(group)...)
		topics = append(topics, names.RetryPrefix+group)
	}
	return c.spareTopics(ctx, who, action, topics...)
}

// admitToProgress admits a caller that may change what a group gets from one topic.
func (c *state) admitToProgress(ctx context.Context, who *Caller, topic, group string) error {
	if err := c.admit(ctx, who, c.managerOfProgress(topic, group)); err != nil {
		return err
	}
	return c.spareTopics(ctx, who, access.Update, topic)
}

// needToManage adds the rights that follow from a name.
func (c *state) needToManage(n *acl.Needs, kind access.Kind, name string, action access.Actions) {
	n.Manage(kind, name, action)
	if kind != access.Topic {
		return
	}
	if group, dead := strings.CutPrefix(name, names.DeadLetterPrefix); dead {
		n.Spare(access.Group, group, action)
	}
	if action == access.Delete {
		c.needSharers(n, name)
	}
	for _, o := range c.pairsOf(name) {
		n.Manage(access.Group, o.Group, action)
		n.Manage(access.Topic, o.Topic, action)
	}
}

// needSharers adds the groups whose retry topics would go with a deleted topic. For example, the group pay_roll shares its retry
// topic with the group pay of the topic roll. The store spares it only if pay_roll has offsets.
func (c *state) needSharers(n *acl.Needs, topic string) {
	var sharers []string
	c.groups.Read(func(file *config.SubscriptionGroups) {
		for name := range file.Table.All() {
			if strings.HasSuffix(name, "_"+topic) {
				sharers = append(sharers, name)
			}
		}
	})
	for _, name := range sharers {
		popper := pops.Key{Topic: topic, Name: strings.TrimSuffix(name, "_"+topic)}
		if c.owner.Jobs.MayKnow(popper) && len(c.parts().ConsumedTopics(name)) == 0 {
			n.Manage(access.Group, name, access.Delete)
		}
	}
}

// spareTopics refuses an admitted caller whose policies deny an action on one of the topics, or on the original of a message there.
func (c *state) spareTopics(ctx context.Context, who *Caller, action access.Actions, topics ...string) error {
	if !who.account.DeniesAny(action) {
		return nil
	}
	for _, topic := range topics {
		originals, err := c.originalsIn(ctx, topic)
		if err != nil {
			return err
		}
		var n acl.Needs
		for original := range originals {
			if !strings.HasPrefix(original, names.RetryPrefix) { // its policies are those of a group
				n.Spare(access.Topic, original, action)
			}
		}
		if err := who.account.Allows(&n); err != nil {
			return c.deny(fmt.Errorf("%w, whose messages this change concerns", err))
		}
	}
	return nil
}

// originalsIn returns the topics whose messages a topic holds or may get. It reads all records of a derived topic, because a group
// keeps its dead letters after it has left their topic.
func (c *state) originalsIn(ctx context.Context, topic string) (map[string]bool, error) {
	found := map[string]bool{topic: true}
	if !origin.Derived(topic) {
		return found, nil
	}
	if origin.OfGroup(topic) {
		_, group, _ := strings.Cut(topic[1:], "%")
		for _, consumed := range c.parts().ConsumedTopics(group) {
			found[consumed] = true
		}
	}
	for o := range origin.Splits(topic) {
		if c.isReal(o) {
			found[o.Topic] = true
		}
	}
	add := func(r *commitlog.Record, _ int64) error {
		for _, o := range c.originsOf(nil, string(r.Topic), borrow(r.Properties)) {
			if !found[o.Topic] {
				found[strings.Clone(o.Topic)] = true
			}
		}
		return nil
	}
	for q, err := range c.store.Queues(ctx) {
		for next := q.Min; err == nil && q.Topic == topic && next < q.Max; {
			next, err = c.visit(ctx, rocketstore.GetRequest{Topic: topic, QueueID: q.QueueID, Offset: next, Max: MaxPop}, add)
		}
		if err != nil && !errors.Is(err, rocketstore.ErrDiskFull) { // a deletion may be meant to make room
			return nil, err
		}
	}
	return found, nil
}
