package client

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/route"
)

// When a master with slaves fails, one of the slaves may be elected within seconds. Routes are then refreshed every
// electionEvery for the duration electionFor.
//
// This file has functions instead of methods because the methods of Client are public API.
const (
	electionEvery = 250 * time.Millisecond
	electionFor   = 10 * time.Second
)

// Suspect reports that the broker at addr failed. If it is a master with slaves, the client watches for its successor.
func Suspect(c *Client, addr string) {
	for _, ids := range *c.routes.brokers.Load() {
		if len(ids) > 1 && addr != "" && ids[route.MasterID] == addr {
			c.expectElection()
		}
	}
}

// AwaitElection waits until elected returns true, and reports whether it did. It gives up when ctx ends or when the
// client expects no election. In either case, the routes are refreshed soon.
func AwaitElection(ctx context.Context, c *Client, elected func() bool) bool {
	c.refreshSoon()
	poll := time.NewTicker(electionEvery / 5)
	defer poll.Stop()
	for !elected() {
		if !c.expectsElection() {
			return false
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// LacksMaster reports whether a broker of the route has only slaves.
func LacksMaster(r *Route) bool {
	for i := range r.Data.Brokers {
		if addrs := r.Data.Brokers[i].Addrs; len(addrs) > 0 && addrs[route.MasterID] == "" {
			return true
		}
	}
	return false
}

func (c *Client) expectElection() {
	c.electionAt.Store(time.Now().UnixNano())
	c.refreshSoon()
}

func (c *Client) expectsElection() bool {
	return time.Now().UnixNano()-c.electionAt.Load() < int64(electionFor)
}

// refreshPause returns the minimum time between two refreshes of all routes.
func (c *Client) refreshPause() time.Duration {
	if c.expectsElection() {
		return min(electionEvery, c.opts.RouteEvery)
	}
	return min(lostEvery, c.opts.RouteEvery)
}
