package core

import (
	"cmp"
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Groups are the operations on the settings of consumer groups.
type Groups struct{ *state }

// Save creates or updates all groups, or none if one is invalid.
func (c *Groups) Save(ctx context.Context, who *Caller, list []*config.Group) error {
	var named []string
	for i := range list {
		named = append(named, list[i].Name)
	}
	if err := c.admitManager(ctx, who, access.Group, access.Create, named...); err != nil {
		return err
	}
	for _, g := range list {
		if err := cmp.Or(meta.CheckGroup(g), c.groups.CheckAttributes(g)); err != nil {
			return err
		}
	}
	if err := c.groups.Put(list); err != nil {
		return err
	}
	for _, g := range list {
		c.audit(who, "group saved", "group", g.Name, "enabled", g.ConsumeEnable, "retries", g.RetryMaxTimes)
	}
	return nil
}

// Delete removes a group, and optionally its offsets, jobs and retries.
func (c *Groups) Delete(ctx context.Context, who *Caller, name string, offsets bool) error {
	if err := c.admitManager(ctx, who, access.Group, access.Delete, name); err != nil {
		return err
	}
	if offsets {
		if err := c.deleteWork(context.WithoutCancel(ctx), name); err != nil {
			return err
		}
	}
	c.noteDeleted(context.WithoutCancel(ctx), name)
	if err := c.forget(name); err != nil {
		return err
	}
	c.audit(who, "group deleted", "group", name, "offsets", offsets)
	return nil
}

// deleteWork removes a group's offsets, jobs and retries. If the store cannot write that, it removes only the offsets.
func (c *Groups) deleteWork(ctx context.Context, name string) error {
	if c.owner.CheckGroup(name) == nil {
		if err := c.owner.Delete(ctx, name); !c.onlyOffsetsMove(err) {
			return err
		}
	}
	c.popping.Drop(func(k pop.Key) bool { return k.Group == name })
	c.store.ForgetConsumerOffsets(func(_, group string) bool { return group == name })
	return c.secureOffsets()
}

// forget removes what the broker itself holds about a group.
func (c *Groups) forget(name string) error {
	err := c.groups.Remove(name)
	c.popping.Drop(func(k pop.Key) bool { return k.Group == name })
	c.traffic.Forget(func(k rates.Key) bool { return k.Group == name })
	return err
}

// Administer carries out a verb of "storectl group". After a reset, the front passes the new offsets on to the members.
func (c *Groups) Administer(ctx context.Context, who *Caller, r *groupadmin.Request) (rows []groupadmin.Row, members []clients.Member, err error) {
	if err := c.admitVerb(ctx, who, r); err != nil {
		return nil, nil, err
	}
	rows, err = groupadmin.Run(ctx, c.owner, r)
	c.hideKeys(who, rows)
	if err != nil || len(rows) == 0 || !r.Writes() {
		return rows, nil, popRefusal(err)
	}
	c.audit(who, "group changed", "verb", r.Verb, "group", r.Group, "topic", r.Topic, "time", r.Time, "rate", r.Rate)
	switch r.Verb {
	case groupadmin.Delete:
		err = c.forget(r.Group)
	case groupadmin.Reset:
		members = c.recordReset(r.Group, r.Topic, PositionsOf(&rows[0]))
	}
	return rows, members, err
}

func (c *Groups) admitVerb(ctx context.Context, who *Caller, r *groupadmin.Request) error {
	switch {
	case !r.Writes():
		return c.admit(ctx, who, c.observerOf(Subject{Topics: []string{r.Topic}, Groups: []string{r.Group}, Cluster: r.Verb == groupadmin.List}))
	case r.Verb == groupadmin.Delete:
		return c.admitManager(ctx, who, access.Group, access.Delete, r.Group)
	case r.Verb == groupadmin.Reset || r.Verb == groupadmin.Redrive:
		return c.admitToProgress(ctx, who, r.Topic, r.Group)
	}
	return c.admitManager(ctx, who, access.Group, access.Update, r.Group)
}

// hideKeys removes the order keys of the topics that the caller may not read. The keys in a derived topic may come from any topic.
func (c *Groups) hideKeys(who *Caller, rows []groupadmin.Row) {
	for _, row := range rows {
		r := readerOf(row.Topic).as(access.Sub | access.Get)
		r.admin = origin.Derived(row.Topic)
		if row.Backlog != nil && c.authorize(who.account, r) != nil {
			row.BlockedKeys = nil
		}
	}
}

// PeekGroup calls read with a group's settings, if it has any. The front must have admitted a member of the group before.
func (c *Core) PeekGroup(name string, read func(*config.Group)) { c.groups.ReadEntry(name, read) }

// Read calls read with a group's settings, which read must neither change nor keep. As in RocketMQ, it creates a missing
// group if automatic creation is on.
func (c *Groups) Read(ctx context.Context, who *Caller, name string, read func(*config.Group)) error {
	if err := c.admit(ctx, who, memberOf(name).as(access.Get).readOnly()); err != nil {
		return err
	}
	if _, _, err := c.findGroup(who.Owner(), name); err != nil {
		return err
	}
	if !c.groups.ReadEntry(name, read) {
		return noGroup(name)
	}
	return nil
}

// Topics returns the topics in which a group has offsets.
func (c *Groups) Topics(ctx context.Context, who *Caller, name string) ([]string, error) {
	if err := c.admit(ctx, who, memberOf(name).as(access.Get).readOnly()); err != nil {
		return nil, err
	}
	return c.parts().ConsumedTopics(name), nil
}

// MayPull reports whether a group may read a topic. Unless set is nil, it changes that first.
func (c *Groups) MayPull(ctx context.Context, who *Caller, group, topic string, set *bool) (bool, error) {
	if err := c.admitToProgress(ctx, who, topic, group); err != nil {
		return false, err
	}
	if set != nil {
		if err := c.groups.SetMayPull(strings.Clone(group), strings.Clone(topic), *set); err != nil {
			return false, err
		}
		c.audit(who, "group permission changed", "group", group, "topic", topic, "readable", *set)
	}
	return c.groups.MayPull(group, topic), nil
}

// checkGroup refuses a group that cannot have offsets. An existing group keeps working, whatever its name.
func (c *state) checkGroup(name string) error {
	err := names.CheckGroup(name)
	if err == nil {
		return nil
	}
	if !names.StoreGroup(name) {
		exists := !c.groups.Lacks(name) || len(c.parts().ConsumedTopics(name)) > 0
		if exists {
			return nil
		}
	}
	return refusal.Invalid.Errorf("%v", err)
}

// findGroup returns a group, which it creates if that is allowed. A follower only assumes the settings of a new group.
func (c *state) findGroup(by share.Owner, name string) (meta.ConsumerGroup, bool, error) {
	auto := !c.settings().NoAutoGroups || c.settings().Light.Reads && names.IsLight(name)
	g, known, err := c.groups.Find(by, name, auto && !c.follows())
	if !known && auto && c.follows() && meta.ValidGroup(name) {
		return meta.DefaultGroup(), true, nil
	}
	return g, known, err
}

func noGroup(name string) error {
	return refusal.NoGroup.Errorf("subscription group [%s] does not exist", name)
}
