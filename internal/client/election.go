package client

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// When a master with slaves fails, one of the slaves may be elected within seconds. Routes are then refreshed every
// electionEvery for the duration electionFor.
const (
	electionEvery = 250 * time.Millisecond
	electionFor   = 10 * time.Second
)

// Suspect reports that the broker at addr failed. If it is a master with slaves, or a slave without a master, the client
// watches for the next master.
func (c *Client) Suspect(addr string) {
	for _, ids := range *c.routes.brokers.Load() {
		master := ids[route.MasterID]
		masterWithSlaves := master == addr && len(ids) > 1
		needsElection := master == "" || masterWithSlaves
		for _, member := range ids {
			if addr != "" && member == addr && needsElection {
				c.expectElection()
			}
		}
	}
}

// RetryPause returns the pause before a failed request is repeated. It is shorter than usual around an election.
func (c *Client) RetryPause(usual time.Duration) time.Duration {
	if c.expectsElection() {
		return min(usual, electionEvery/2)
	}
	return usual
}

// TrackRole reports whether a response comes from a follower. If the routes name that follower as a master,
// the client watches for the real one.
func (c *Client) TrackRole(addr string, resp *remoting.Command) (follower bool) {
	if !remoting.FromFollower(resp) {
		return false
	}
	for _, ids := range *c.routes.brokers.Load() {
		if ids[route.MasterID] == addr {
			c.expectElection()
		}
	}
	return true
}

// trackHeartbeat records a broker's version and role. A member closes its connections when its role changes. The caller
// holds mu.
func (c *Client) trackHeartbeat(addr string, resp *remoting.Command) {
	c.met[addr] = greeting{resp.Version, remoting.FromFollower(resp), resp.Fields.Get(remoting.FieldKeepsIDs) != ""}
}

// isFollower reports whether the open connection to addr leads to a follower.
func (c *Client) isFollower(addr string) bool {
	return c.greetingOf(addr).follower && c.rpc.Connected(addr)
}

// hasNewMaster reports whether a route gives the role of master to a broker that was known as a slave.
func hasNewMaster(known map[string]map[int64]string, r *Route) bool {
	for _, b := range r.Data.Brokers {
		for id, addr := range known[b.BrokerName] {
			if id != route.MasterID && addr == b.Addrs[route.MasterID] {
				return true
			}
		}
	}
	return false
}

// AwaitElection waits until elected returns true, and reports whether it did. It gives up when ctx ends or when the
// client expects no election. In either case, the routes are refreshed soon.
func (c *Client) AwaitElection(ctx context.Context, elected func() bool) bool {
	c.refreshSoon()
	for !elected() {
		if !c.expectsElection() || !wait.For(ctx, electionEvery/5) {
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
