package core

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/service/inside"
)

// Admin holds the operations on the broker as a whole.
type Admin struct{ *state }

// View returns the broker's status.
func (c *Admin) View(ctx context.Context, who *Caller, about Subject) (*View, error) {
	if err := c.admit(ctx, who, c.observerOf(about).readOnly()); err != nil {
		return nil, err
	}
	return &View{c.state, c.store, c.clients, inside.Of(c.store).Progress.Delays}, nil
}

// Configure applies the text of some properties, all or none. The warning names the members of a group that lack the change.
func (c *Admin) Configure(ctx context.Context, who *Caller, properties string) (warning string, err error) {
	if err := c.admit(ctx, who, c.managerOfCluster(access.Update)); err != nil {
		return "", err
	}
	c.configuring.Lock()
	defer c.configuring.Unlock()
	changed, applied, err := c.host.Reconfigure(ctx, properties)
	if err != nil {
		return "", err
	}
	was := c.current.Swap(changed)
	c.owner.Throttle.Announce()
	c.audit(who, "configuration changed", "properties", strings.TrimSpace(properties))
	if c.peers != nil && applied != "" {
		warning = c.peers.PassSettings(context.WithoutCancel(ctx), applied)
	}
	return warning, c.publish(was, changed)
}

// FollowSettings applies the properties that a follower has got from its leader.
func (c *Core) FollowSettings(ctx context.Context, properties string) error {
	changed, _, err := c.host.Reconfigure(ctx, properties)
	if err == nil {
		c.current.Store(changed)
		c.log.Info("configuration changed by the leader", "properties", strings.TrimSpace(properties))
	}
	return err
}

// publish gives the name servers the topics as new settings have left them.
func (c *Admin) publish(was, changed *Settings) (err error) {
	if err := c.addSystemTopics(); err != nil { // adds or removes TBW102
		return err
	}
	if changed.Permission != was.Permission {
		err = c.topics.Touch()
	}
	c.host.TopicsChanged()
	return err
}

// Expire applies the retention rules now, at any hour.
func (c *Admin) Expire(ctx context.Context, who *Caller) error {
	if err := c.admit(ctx, who, c.managerOfCluster(access.Update)); err != nil {
		return err
	}
	gone, err := c.store.Expire(ctx, rocketstore.ExpireOptions{})
	if err != nil {
		return err
	}
	c.audit(who, "queues cleaned", "files", len(gone.Files), "queues", len(gone.Queues))
	return nil
}

// Rules returns the access rules, with their secret keys for an administrator. They must not be changed.
func (c *Admin) Rules(ctx context.Context, who *Caller) (*acl.Rules, acl.Version, error) {
	if err := c.admit(ctx, who, c.managerOfCluster(access.Get).readOnly()); err != nil {
		return nil, acl.Version{}, err
	}
	if c.acl == nil {
		return nil, acl.Version{}, errNoACL
	}
	return c.currentRules().SeenBy(who.account), c.acl.Version(), nil
}

var errNoACL = errors.New("access control is off: start the broker with aclEnable=true and aclFile")

// RulesEdit is a change of the access rules.
type RulesEdit struct {
	File   string // the file that the caller means; may be empty
	Entry  string // what changes, for the log
	Change func(*acl.Rules) error
}

// EditRules saves a change of the access rules and puts it into force. The warning says if members of a group lack it.
func (c *Admin) EditRules(ctx context.Context, who *Caller, e RulesEdit) (warning string, err error) {
	if err := c.admit(ctx, who, c.managerOfCluster(access.Update)); err != nil {
		return "", err
	}
	if c.acl == nil {
		return "", errNoACL
	}
	if path := c.acl.Version().Path; e.File != "" && e.File != path {
		return "", fmt.Errorf("this broker has only one file of access rules: %s", path)
	}
	edit := func() error {
		if err := c.acl.Edit(func(r *acl.Rules) error { return r.ChangeAs(who.account, e.Change) }); err != nil {
			return err
		}
		c.owner.Throttle.Announce()
		c.audit(who, "access rules changed", "entry", e.Entry)
		return nil
	}
	if c.peers == nil {
		return "", edit()
	}
	return c.peers.ChangeRules(context.WithoutCancel(ctx), c.term, edit)
}
