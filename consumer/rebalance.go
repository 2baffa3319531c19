package consumer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// member implements client.Consumer without adding exported methods to Consumer.
type member struct{ *Consumer }

// Heartbeat implements client.Consumer.
func (c member) Heartbeat() client.ConsumerData {
	return client.ConsumerData{
		Group: c.group, Passive: !c.active, Broadcast: c.opts.Broadcast, From: c.opts.From.wire(), Subscriptions: c.subscriptions(),
	}
}

// MembersChanged implements client.Consumer.
func (c member) MembersChanged() { c.rebalanceSoon() }

// subscriptions returns the current subscriptions, sorted by topic. They are immutable.
func (c *Consumer) subscriptions() []*client.Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.subs), func(a, b *client.Subscription) int { return route.CompareText(a.Topic, b.Topic) })
}

// sendHeartbeat announces the subscriptions. Only then do pulls use the new versions, because a broker refuses versions
// that it has not seen.
func (c *Consumer) sendHeartbeat(ctx context.Context) {
	now := c.subscriptions()
	if err := c.net.Announce(ctx); err != nil {
		c.reportError("heartbeat refused", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range now {
		c.announced[s.Topic] = max(c.announced[s.Topic], s.Version)
	}
}

// version returns the announced version of a topic's subscription.
func (c *Consumer) version(topic string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.announced[topic]
}

// rebalanceSoon wakes the rebalance loop.
func (c *Consumer) rebalanceSoon() { wait.Signal(c.kick) }

// rebalanceRetry is the pause after an incomplete rebalance.
const rebalanceRetry = time.Second

// rebalanceLoop rebalances at startup, on request and periodically.
func (c *Consumer) rebalanceLoop() {
	for c.ctx.Err() == nil {
		next := c.opts.RebalanceEvery
		if !c.rebalance(c.ctx) {
			next = min(next, max(c.net.RetryPause(rebalanceRetry), rebalanceRetry/4))
		}
		wait.Until(c.ctx, c.kick, next)
	}
}

// rebalance acquires and releases queues to match this member's share. It reports whether it completed.
func (c *Consumer) rebalance(ctx context.Context) bool {
	c.balancing.Lock()
	defer c.balancing.Unlock()
	c.counters.rebalances.Add(1)
	complete, changed := true, false
	subs := c.subscriptions()
	if !c.resolveRoutes(ctx, subs) {
		complete = false
	}
	for _, s := range subs {
		share, ok := c.share(ctx, s.Topic)
		if !ok {
			complete = false
			continue
		}
		topicChanged, ok := c.applyShare(ctx, s, share)
		changed = changed || topicChanged
		complete = complete && ok
	}
	for _, p := range c.held() { // unsubscribed topics
		if !slices.ContainsFunc(subs, func(s *client.Subscription) bool { return s.Topic == p.queue.Topic }) {
			c.releaseQueue(ctx, p)
		}
	}
	if changed && ctx.Err() == nil {
		c.bumpVersions(subs)
		c.sendHeartbeat(ctx)
	}
	return complete
}

// resolveRoutes looks up missing routes and announces this member to their brokers. It reports whether all routes are
// known.
func (c *Consumer) resolveRoutes(ctx context.Context, subs []*client.Subscription) bool {
	complete, fresh := true, false
	for _, s := range subs {
		if c.net.Cached(s.Topic) != nil {
			fresh = fresh || c.version(s.Topic) == 0
			continue
		}
		if _, err := c.net.Route(ctx, s.Topic, nil); err != nil {
			complete = false
			if s.Topic != c.retry { // brokers create the retry topic on the first heartbeat
				c.reportError("no route", err, "topic", s.Topic)
			}
			continue
		}
		fresh = true
	}
	if fresh {
		c.sendHeartbeat(ctx)
	}
	return complete
}

// share computes this member's queues of a topic. It returns false if the route or the members are unknown.
func (c *Consumer) share(ctx context.Context, topic string) ([]Queue, bool) {
	r := c.net.Cached(topic)
	if r == nil {
		return nil, false
	}
	queues := route.SortQueues(slices.Clone(r.Read))
	if c.opts.Broadcast {
		return queues, true
	}
	ids, err := c.members(ctx, topic)
	if err == nil && !slices.Contains(ids, c.net.ID()) { // a restarted broker has forgotten this member
		c.sendHeartbeat(ctx)
		ids, err = c.members(ctx, topic)
	}
	if err != nil {
		c.reportError("cannot list the group's members", err, "topic", topic)
		return nil, false
	}
	return c.opts.Strategy.Allocate(c.group, c.net.ID(), queues, sortClients(ids)), true
}

func (c *Consumer) members(ctx context.Context, topic string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.net.Options().CallTimeout)
	defer cancel()
	return c.net.Members(ctx, topic, c.group)
}

// applyShare releases a topic's queues that are not in share and acquires the new ones.
func (c *Consumer) applyShare(ctx context.Context, s *client.Subscription, share []Queue) (changed, complete bool) {
	for _, p := range c.held() {
		if p.queue.Topic == s.Topic && !slices.Contains(share, p.queue) {
			c.releaseQueue(ctx, p)
			changed = true
		}
	}
	complete = true
	var locked map[Queue]time.Time
	if c.locksQueues() {
		locked = c.lockNew(ctx, share)
	}
	for _, q := range share {
		taken, ok := c.acquireQueue(ctx, q, s, locked)
		changed = changed || taken
		complete = complete && ok
	}
	return changed, complete
}

// acquireQueue starts consuming a queue. taken is true if the queue is new, and ok is true if it is now held. An orderly
// consumer acquires only locked queues.
func (c *Consumer) acquireQueue(ctx context.Context, q Queue, s *client.Subscription, locked map[Queue]time.Time) (taken, ok bool) {
	c.mu.Lock()
	_, here := c.queues[q]
	_, leaving := c.leaving[q]
	c.mu.Unlock()
	if here || leaving || ctx.Err() != nil {
		return false, here
	}
	asked, got := locked[q]
	if locked != nil && !got {
		return false, false
	}
	offset, stored, err := c.startOffset(ctx, q)
	if err != nil {
		c.reportError("cannot find the queue's start offset", err, "queue", q.String())
		return false, false
	}
	p := newQueueState(c.ctx, q, s, offset, stored)
	p.pause(c.paused.Load())
	if got {
		p.trackLock(asked, true)
	}
	c.mu.Lock()
	c.queues[q] = p
	p.sub.Store(cmp.Or(c.subs[q.Topic], s)) // Subscribe may have replaced s
	c.mu.Unlock()
	c.opts.Logger.Info("queue acquired", "queue", q.String(), "offset", offset)
	p.work.Go(func() { c.pullLoop(p) })
	if c.opts.Orderly {
		p.work.Go(func() { c.consumeInOrder(p) })
	}
	if c.locksQueues() {
		p.work.Go(func() { c.saveLoop(p) })
	}
	return true, true
}

// unlockWait limits how long a rebalance waits for a released queue's listener.
const unlockWait = time.Second

// releaseQueue stops consuming a queue and stores its offset. A running orderly listener must return first. After
// unlockWait, that wait continues in the background.
func (c *Consumer) releaseQueue(ctx context.Context, p *queueState) {
	ctx = context.WithoutCancel(ctx) // each request has its own limit
	p.cancel()
	c.mu.Lock()
	if c.queues[p.queue] != p {
		c.mu.Unlock()
		return
	}
	delete(c.queues, p.queue)
	if c.opts.Orderly {
		c.leaving[p.queue] = struct{}{}
	}
	c.mu.Unlock()
	c.opts.Logger.Info("queue released", "queue", p.queue.String(), "offset", p.at.Load())
	if !c.opts.Orderly {
		p.work.Wait() // the pull loop ends at once
		err := c.storeLast(ctx, p)
		c.trackUnstored(err)
		return
	}
	done := make(chan struct{})
	c.work.Go(func() { c.releaseOrdered(ctx, p, done) })
	wait.Until(ctx, done, unlockWait)
}

// releaseOrdered waits for a released queue's listener, stores the offset and unlocks the queue.
func (c *Consumer) releaseOrdered(ctx context.Context, p *queueState, done chan<- struct{}) {
	p.work.Wait()
	var err error
	if c.locksQueues() {
		err = c.storeAndUnlock(ctx, p)
	} else {
		err = c.storeLast(ctx, p)
	}
	c.trackUnstored(err)
	c.mu.Lock()
	delete(c.leaving, p.queue)
	c.mu.Unlock()
	close(done)
	c.rebalanceSoon() // the queue may have been reassigned to this member
}

// storeLast stores a released queue's offset for the next member. It reads the offset back, because a request in flight
// may overwrite it with an older one. A locked queue has no such request, unless a save has timed out.
func (c *Consumer) storeLast(ctx context.Context, p *queueState) error {
	at := p.at.Load()
	err := c.store.write(ctx, map[Queue]int64{p.queue: at}, true)
	if err == nil {
		if stored, readErr := c.store.read(ctx, p.queue); readErr == nil && stored < at {
			err = c.store.write(ctx, map[Queue]int64{p.queue: at}, true)
		}
	}
	if err != nil {
		c.opts.Logger.Error("offset of a released queue not stored", "queue", p.queue.String(), "err", err)
	}
	return err
}

// bumpVersions renews the subscription versions, as the Java client does when its queues change.
func (c *Consumer) bumpVersions(subs []*client.Subscription) {
	now := time.Now().UnixMilli()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range subs {
		if c.subs[s.Topic] != s {
			continue
		}
		n := *s
		n.Version = max(now, s.Version+1)
		c.setSubscription(&n)
	}
}

// setSubscription replaces a topic's subscription, also in its queues. The caller holds mu.
func (c *Consumer) setSubscription(s *client.Subscription) {
	c.subs[s.Topic] = s
	for q, p := range c.queues {
		if q.Topic == s.Topic {
			p.sub.Store(s)
		}
	}
}
