package core

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

const (
	slaveRemark   = "this broker is in slave mode: send the request to the master of its group"
	deposedRemark = "service not available now: the broker no longer leads its group"
)

// follows reports whether the broker serves for a member that does not lead.
func (c *state) follows() bool { return c.member != nil && c.term == nil }

// Follows reports whether the broker serves for a member that does not lead.
func (c *Core) Follows() bool { return c.follows() }

// refreshTables gives a follower the tables that its member has applied.
func (c *state) refreshTables() error {
	return errors.Join(c.topics.Follow(c.member.Table), c.groups.Follow(c.member.Table), c.modes.Follow(c.member.Table))
}

// closedMeanwhile returns an error if a follower's store is closed. A follower may close it and cut the files at any time, so
// a read counts only if the store is still open afterwards.
func (c *state) closedMeanwhile(ctx context.Context) error {
	if !c.follows() {
		return nil
	}
	_, err := c.get(ctx, rocketstore.GetRequest{Topic: names.SelfTestTopic, Offset: -1}) // reads nothing
	if errors.Is(err, rocketstore.ErrClosed) {
		return err
	}
	return nil
}

// Registration is the side of the topics that name servers see.
type Registration struct{ *state }

// Registration returns what the broker registers.
func (c *Core) Registration() Registration { return Registration{c.state} }

// Version returns the version of the topics.
func (c Registration) Version() config.DataVersion { return c.topics.Version() }

// Published returns the topics to register. Only a leader's topics may reach the routes.
func (c Registration) Published() (meta.Listing, error) {
	if c.follows() {
		return meta.Listing{Version: config.DataVersion{Timestamp: c.began.UnixMilli()}}, nil
	}
	all := c.topics.List(c.settings().Permission)
	if c.term == nil {
		return all, nil
	}
	all.Version.StateVersion = int64(c.term.Number()) // of two masters, name servers keep the higher one
	return all, c.term.Verify()
}

// SetOrder marks exactly the given topics as ordered, except on a follower.
func (c Registration) SetOrder(ordered map[string]string) error {
	if c.follows() {
		return nil
	}
	return c.topics.SetOrder(ordered)
}
