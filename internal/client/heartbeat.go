package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// ConsumerData describes one consumer in a heartbeat.
type ConsumerData struct {
	Group string
	// Passive is true for a push consumer and false for a pull consumer.
	Passive bool
	// Broadcast delivers every message to every member.
	Broadcast bool
	// From is where a new group begins: CONSUME_FROM_LAST_OFFSET (also for ""), CONSUME_FROM_FIRST_OFFSET or CONSUME_FROM_TIMESTAMP.
	From          string
	Subscriptions []*Subscription
}

// members is a snapshot of a client's registered groups.
type members struct {
	producers []string
	consumers []Consumer
}

func (c *Client) groups() members {
	c.mu.RLock()
	defer c.mu.RUnlock()
	m := members{producers: slices.Sorted(maps.Keys(c.producers))}
	for _, group := range slices.Sorted(maps.Keys(c.consumers)) {
		m.consumers = append(m.consumers, c.consumers[group])
	}
	return m
}

// kickHeartbeat wakes the heartbeat loop.
func (c *Client) kickHeartbeat() { wait.Signal(c.beat) }

func (c *Client) heartbeatLoop() {
	remoting.Every(c.ctx, time.Second, c.opts.HeartbeatEvery, c.beat, func() { c.Heartbeat(c.ctx) })
}

// Heartbeat announces the client's groups to all brokers. It waits for their responses, up to the call timeout.
func (c *Client) Heartbeat(ctx context.Context) { _ = c.Announce(ctx) }

// Announce is like [Client.Heartbeat], but also returns the brokers' refusals. Network errors are only logged.
// With addrs, it reaches only those brokers.
func (c *Client) Announce(ctx context.Context, addrs ...string) error {
	m := c.groups()
	if len(m.producers) == 0 && len(m.consumers) == 0 {
		return nil
	}
	if ctx.Err() != nil { // the caller does not wait, but the brokers must still hear of a change
		c.kickHeartbeat()
		return nil //nolint:nilerr // only refusals are returned
	}
	req := heartbeatOf(c.id, m)
	if len(addrs) == 0 {
		addrs = c.heartbeatAddrs(len(m.consumers) > 0)
	}
	refusals := make([]error, len(addrs))
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() {
			resp, err := c.DoWithin(ctx, c.opts.CallTimeout, addr, req)
			if err != nil {
				if resp != nil {
					refusals[i] = err
				}
				if c.ctx.Err() == nil {
					c.opts.Logger.Warn("heartbeat failed", "broker", addr, "err", err)
				}
				return
			}
			c.mu.Lock()
			c.trackHeartbeat(addr, resp)
			c.mu.Unlock()
		})
	}
	all.Wait()
	return errors.Join(refusals...)
}

// HeartbeatRequest returns a heartbeat for the current groups.
func (c *Client) HeartbeatRequest() *remoting.Command { return heartbeatOf(c.id, c.groups()) }

// heartbeatAddrs returns the brokers that receive heartbeats. Only consumers need slaves.
func (c *Client) heartbeatAddrs(slaves bool) []string {
	if slaves {
		return c.routes.addrs()
	}
	var addrs []string
	for _, ids := range *c.routes.brokers.Load() {
		if addr := ids[route.MasterID]; addr != "" {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// greeting is what a broker has said about itself in its last response to a heartbeat.
type greeting struct {
	version  int32 // 0 if the broker reports none
	follower bool
	keepsIDs bool // see remoting.FieldKeepsIDs
}

func (c *Client) greetingOf(addr string) greeting {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.met[addr]
}

// Version returns the version ordinal from a broker's last heartbeat response, or 0 if it is unknown.
func (c *Client) Version(addr string) int32 { return c.greetingOf(addr).version }

// IsOurs reports whether a broker is ours, apart from the first two releases. It checks a batch as it checks single messages,
// and says when a refused message may be stored.
func (c *Client) IsOurs(addr string) bool { return c.greetingOf(addr).keepsIDs }

// TakesSpread reports whether a broker may get batches for many queues.
func (c *Client) TakesSpread(addr string) bool { return c.rpc.TakesSpread(addr) }

// TakesBatches reports whether another broker stores the messages of a batch as it would store them singly. sent is its response to
// a single message.
//
// Our first two releases give all messages of a batch one unique id, if they serve a store of 5.x. They are known by a
// transactionId, which RocketMQ 4.9 does not send.
func (c *Client) TakesBatches(addr string, sent *remoting.Command) bool {
	v := c.Version(addr)
	if v >= remoting.Version500 {
		return true
	}
	return v >= remoting.Version490 && sent.Fields.Get("transactionId") == ""
}

// Met reports whether the first heartbeat to a broker was answered or timed out.
func (c *Client) Met(addr string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, met := c.met[addr]
	return met
}

// Meet sends a first heartbeat unless [Client.Met] is true, and waits at most patience for it. Concurrent callers share
// one heartbeat.
func (c *Client) Meet(ctx context.Context, addr string, patience time.Duration) {
	if c.Met(addr) {
		return
	}
	c.mu.Lock()
	done, running := c.handshakes[addr]
	if !running && c.ctx.Err() == nil {
		done = make(chan struct{})
		c.handshakes[addr] = done
		c.work.Go(func() { c.firstHeartbeat(addr, patience, done) })
	}
	c.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
}

// firstHeartbeat learns a broker's version. A timeout records version 0 until the connection is lost, so that later sends
// do not wait again.
func (c *Client) firstHeartbeat(addr string, patience time.Duration, done chan struct{}) {
	resp, err := c.DoWithin(c.ctx, patience, addr, c.HeartbeatRequest())
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case resp != nil: // a refusal has the version too
		c.trackHeartbeat(addr, resp)
	case errors.Is(err, remoting.ErrTimeout):
		if _, met := c.met[addr]; !met {
			c.met[addr] = greeting{}
		}
	}
	delete(c.handshakes, addr)
	close(done)
}

// connectionLost schedules a heartbeat, because a broker forgets the groups of a closed connection. It also schedules a
// route refresh, because the broker may return at another address.
func (c *Client) connectionLost(addr string, _ *remoting.Conn) {
	c.mu.Lock()
	_, broker := c.met[addr]
	delete(c.met, addr)
	c.mu.Unlock()
	if broker && c.ctx.Err() == nil {
		c.lostAt.Store(time.Now().UnixNano())
		c.Suspect(addr)
		c.refreshSoon()
		c.kickHeartbeat()
	}
}

// heartbeatOf returns a heartbeat. The keys of its body are in alphabetical order, as fastjson writes them.
func heartbeatOf(id string, m members) *remoting.Command {
	o := fastjson.OpenObject(nil)
	o.Text("clientID", id)
	o.B = fastjson.AppendArray(o.Key("consumerDataSet"), m.consumers, func(b []byte, k Consumer) []byte { return k.Heartbeat().appendJSON(b) })
	o.B = fastjson.AppendArray(o.Key("producerDataSet"), m.producers, func(b []byte, group string) []byte {
		return append(fastjson.AppendString(append(b, `{"groupName":`...), group), '}')
	})
	return remoting.NewRequest(remoting.Heartbeat).With(o.Close())
}

func (d ConsumerData) appendJSON(b []byte) []byte {
	kind, model := "CONSUME_ACTIVELY", "CLUSTERING"
	if d.Passive {
		kind = "CONSUME_PASSIVELY"
	}
	if d.Broadcast {
		model = "BROADCASTING"
	}
	o := fastjson.OpenObject(b)
	o.Text("consumeFromWhere", cmp.Or(d.From, "CONSUME_FROM_LAST_OFFSET"))
	o.Text("consumeType", kind)
	o.Text("groupName", d.Group)
	o.Text("messageModel", model)
	o.B = fastjson.AppendArray(o.Key("subscriptionDataSet"), d.Subscriptions, AppendSubscription)
	o.Bool("unitMode", false)
	return o.Close()
}
