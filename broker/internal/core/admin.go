package core

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/access"
)

// Admin holds the operations on the broker as a whole.
type Admin struct{ *state }

// View returns the broker's status.
func (c *Admin) View(ctx context.Context, who *Caller, about Subject) (*View, error) {
	if err := c.admit(ctx, who, c.observerOf(about).readOnly()); err != nil {
		return nil, err
	}
	return &View{c.state, c.parts(), c.clients, c.parts().Progress().Delays}, nil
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
