package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/network"
)

// Route lists a topic's brokers and queues. It is immutable.
type Route struct {
	Topic string
	Data  *route.Topic
	// Write lists the writable queues of brokers with a live master, sorted by broker name and queue id. An order
	// configuration replaces that list. Read lists the readable queues.
	Write, Read []network.Queue
	// OnePerBroker holds the first queue of each broker in Write.
	OnePerBroker []network.Queue
	// Fallback is true if the topic does not exist yet and the route was derived from the default topic.
	Fallback bool
}

// Fallback names the default topic, whose brokers may create unknown topics, and limits a new topic's queues.
type Fallback struct {
	Topic  string
	Queues int32
}

// maxQueues limits the number of queues that one name server response can allocate.
const maxQueues = 1 << 20

func newRoute(topic string, data *route.Topic) *Route {
	r := &Route{Topic: topic, Data: data}
	masters := map[string]bool{}
	for i := range data.Brokers {
		masters[data.Brokers[i].BrokerName] = data.Brokers[i].Addrs[route.MasterID] != ""
	}
	queues := slices.SortedStableFunc(slices.Values(data.Queues), func(a, b route.QueueData) int {
		return strings.Compare(a.BrokerName, b.BrokerName)
	})
	for _, q := range queues {
		if q.Perm&route.PermRead != 0 {
			r.Read = r.appendQueues(r.Read, q.BrokerName, int64(q.ReadQueueNums))
		}
		if q.Perm&route.PermWrite != 0 && masters[q.BrokerName] {
			r.Write = r.appendQueues(r.Write, q.BrokerName, int64(q.WriteQueueNums))
		}
	}
	if data.OrderConf != "" {
		r.Write = r.ordered(data.OrderConf)
	}
	for _, q := range r.Write {
		if q.QueueID == 0 {
			r.OnePerBroker = append(r.OnePerBroker, q)
		}
	}
	return r
}

func (r *Route) appendQueues(to []network.Queue, broker string, n int64) []network.Queue {
	for id := range min(n, maxQueues-int64(len(to))) {
		to = append(to, network.Queue{Topic: r.Topic, BrokerName: broker, QueueID: int32(id)})
	}
	return to
}

// ordered parses "broker:count;broker:count". It includes brokers that are down, so that keys keep their queues.
func (r *Route) ordered(conf string) (queues []network.Queue) {
	for item := range strings.SplitSeq(conf, ";") {
		broker, count, _ := strings.Cut(item, ":")
		if n, err := strconv.ParseInt(strings.TrimSpace(count), 10, 32); err == nil {
			queues = r.appendQueues(queues, properties.Trim(broker), n)
		}
	}
	return queues
}

// asFallback derives a route for topic from the default topic's route, with at most n queues per broker.
func (r *Route) asFallback(topic string, n int32) *Route {
	data := *r.Data
	data.OrderConf = ""
	data.Queues = slices.Clone(data.Queues)
	for i := range data.Queues {
		q := &data.Queues[i]
		q.WriteQueueNums, q.ReadQueueNums = min(n, q.WriteQueueNums), min(n, q.ReadQueueNums)
	}
	f := newRoute(topic, &data)
	f.Fallback = true
	return f
}

// routes is a client's route cache.
type routes struct {
	table sync.Map // *Route by topic

	mu      sync.Mutex
	flights map[string]*flight
	brokers atomic.Pointer[map[string]map[int64]string] // address by broker name and id; replaced, never changed
}

// flight is one lookup shared by concurrent callers. route and err are set before done is closed.
type flight struct {
	done  chan struct{}
	route *Route
	err   error
}

// Route returns a topic's route from the cache or from a name server. Concurrent callers share one lookup, which
// continues if a caller cancels. With a fallback, an unknown topic borrows the fallback topic's route. Errors match
// [ErrNoRoute], [ErrNoNameServer], [ErrClosed] or the context's error.
func (c *Client) Route(ctx context.Context, topic string, fallback *Fallback) (*Route, error) {
	good := func(r *Route) bool { return r != nil && (!r.Fallback || fallback != nil) }
	if r := c.Cached(topic); good(r) {
		return r, nil
	}
	if len(topic) > names.MaxQueueTopic {
		return nil, fmt.Errorf("%w: %s", ErrNoRoute, names.TooLong(topic, names.MaxQueueTopic))
	}
	r, err := c.awaitRoute(ctx, topic, good)
	if fallback == nil || !errors.Is(err, ErrNoRoute) {
		return r, err
	}
	base, err := c.awaitRoute(ctx, fallback.Topic, never)
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	r = base.asFallback(topic, fallback.Queues)
	if before, exists := c.routes.table.LoadOrStore(topic, r); exists {
		r = before.(*Route)
	}
	return r, nil
}

// Cached returns a topic's cached route, or nil.
func (c *Client) Cached(topic string) *Route {
	if r, ok := c.routes.table.Load(topic); ok {
		return r.(*Route)
	}
	return nil
}

// Refresh fetches a topic's route from a name server, bypassing the cache.
func (c *Client) Refresh(ctx context.Context, topic string) (*Route, error) {
	return c.awaitRoute(ctx, topic, never)
}

// never rejects every cached route.
func never(*Route) bool { return false }

// awaitRoute joins or starts a lookup, unless good accepts a route that has just been cached.
func (c *Client) awaitRoute(ctx context.Context, topic string, good func(*Route) bool) (*Route, error) {
	c.routes.mu.Lock()
	f := c.routes.flights[topic]
	if f == nil {
		if r := c.Cached(topic); good(r) {
			c.routes.mu.Unlock()
			return r, nil
		}
		f = &flight{done: make(chan struct{})}
		if !c.spawn(func() { c.runLookUp(topic, f) }) {
			c.routes.mu.Unlock()
			return nil, ErrClosed
		}
		c.routes.flights[topic] = f
	}
	c.routes.mu.Unlock()
	if ctx.Err() == nil { // otherwise the select could choose at random
		select {
		case <-f.done:
			return f.route, f.err
		case <-ctx.Done():
		}
	}
	return nil, fmt.Errorf("route of topic %s: %w", topic, ctx.Err())
}

// spawn runs f on a goroutine that Close waits for.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.work.Go(f)
	return true
}

func (c *Client) runLookUp(topic string, f *flight) {
	f.route, f.err = c.lookUp(topic)
	c.routes.mu.Lock()
	delete(c.routes.flights, topic)
	c.routes.mu.Unlock()
	close(f.done)
}

// lookUp fetches a route from the name servers and caches it.
func (c *Client) lookUp(topic string) (*Route, error) {
	resp, err := c.names.route(c.ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("route of topic %s: %w", topic, c.Closed(err))
	}
	if resp.Code == remoting.TopicNotExist {
		return nil, fmt.Errorf("%w: %s", ErrNoRoute, topic)
	}
	data, err := route.ParseTopic(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNoRoute, topic, err)
	}
	r := newRoute(topic, data)
	before := c.Cached(topic)
	if before != nil && reflect.DeepEqual(before, r) {
		return before, nil
	}
	c.opts.Logger.Info("route changed", "topic", topic, "write", len(r.Write), "read", len(r.Read))
	if LacksMaster(r) {
		c.expectElection()
	}
	c.storeRoute(topic, r)
	if before != nil && !slices.Equal(before.Read, r.Read) {
		for _, k := range c.groups().consumers {
			k.MembersChanged() // the group's queues changed
		}
	}
	return r, nil
}

// After a broker connection is lost, routes are refreshed every lostEvery for the duration lostFor, because name servers
// may drop the broker until it returns. lostEvery also limits the refreshes caused by refused connections.
const (
	lostEvery = 2 * time.Second
	lostFor   = 2 * time.Minute
)

// refreshLoop keeps the routes of all topics in use up to date.
func (c *Client) refreshLoop() {
	timer := time.NewTimer(c.opts.RouteEvery)
	defer timer.Stop()
	var last time.Time
	for {
		select {
		case <-timer.C:
		case <-c.refreshNow:
			if wait := c.refreshPause() - time.Since(last); wait > 0 {
				timer.Reset(wait)
				continue
			}
		case <-c.ctx.Done():
			return
		}
		c.refreshAll()
		last = time.Now()
		if c.expectsElection() || last.UnixNano()-c.lostAt.Load() < int64(lostFor) {
			timer.Reset(c.refreshPause())
		} else {
			timer.Reset(c.opts.RouteEvery)
		}
	}
}

// refreshSoon wakes the refresh loop.
func (c *Client) refreshSoon() { wait.Signal(c.refreshNow) }

// commonTopic exists on every broker, even without automatic topic creation, so its route lists all brokers.
const commonTopic = names.SelfTestTopic

// FindAllBrokers makes the client send heartbeats to all brokers, not only to the brokers of topics in use.
func (c *Client) FindAllBrokers() {
	if !c.findAll.Swap(true) {
		c.refreshSoon()
	}
}

// refreshAll looks up the routes of all topics that are cached or subscribed.
func (c *Client) refreshAll() {
	topics := map[string]bool{}
	if c.findAll.Load() {
		topics[commonTopic] = true
	}
	for topic := range c.routes.table.Range {
		topics[topic.(string)] = true
	}
	for _, k := range c.groups().consumers {
		for _, s := range k.Heartbeat().Subscriptions {
			topics[s.Topic] = true
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if _, err := c.Refresh(c.ctx, topic); err != nil && c.ctx.Err() == nil && !errors.Is(err, ErrNoRoute) {
			c.opts.Logger.Warn("route not refreshed", "topic", topic, "err", err)
		}
	}
}

// Moved refreshes a topic's route after a failed connect and reports whether the broker has a new address.
func (c *Client) Moved(ctx context.Context, topic, brokerName, addr string) bool {
	if _, err := c.Refresh(ctx, topic); err != nil {
		return false
	}
	ids := (*c.routes.brokers.Load())[brokerName]
	return len(ids) > 0 && !slices.Contains(slices.Collect(maps.Values(ids)), addr)
}

// storeRoute caches a route and its brokers. It disconnects brokers that left all routes and schedules heartbeats for new
// ones.
func (c *Client) storeRoute(topic string, r *Route) {
	t := &c.routes
	t.mu.Lock()
	before, elected := t.addrs(), hasNewMaster(*t.brokers.Load(), r)
	// Add the new brokers first, so that any reader of the route can find them.
	both := maps.Clone(*t.brokers.Load())
	addBrokers(both, r)
	t.brokers.Store(&both)
	t.table.Store(topic, r)
	brokers := map[string]map[int64]string{}
	for _, r := range t.table.Range {
		addBrokers(brokers, r.(*Route))
	}
	addBrokers(brokers, r) // the newest addresses win
	t.brokers.Store(&brokers)
	after := t.addrs()
	t.mu.Unlock()
	for _, addr := range before {
		if !slices.Contains(after, addr) {
			c.opts.Logger.Info("broker left all routes", "broker", addr)
			c.rpc.Disconnect(addr)
		}
	}
	if elected || slices.ContainsFunc(after, func(addr string) bool { return !slices.Contains(before, addr) }) {
		c.kickHeartbeat()
	}
}

func addBrokers(brokers map[string]map[int64]string, r *Route) {
	for _, b := range r.Data.Brokers {
		brokers[b.BrokerName] = b.Addrs
	}
}

// addrs returns the sorted addresses of all brokers.
func (t *routes) addrs() []string {
	seen := map[string]bool{}
	for _, ids := range *t.brokers.Load() {
		for _, addr := range ids {
			seen[addr] = true
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// Master returns the address of a broker's master. An error matches [ErrNoBroker].
func (c *Client) Master(brokerName string) (string, error) {
	if addr := (*c.routes.brokers.Load())[brokerName][route.MasterID]; addr != "" {
		return addr, nil
	}
	return "", fmt.Errorf("%w: master of %.300s", ErrNoBroker, brokerName)
}

// Broker returns the address of the broker with the given name and id, and whether it is a slave. If the id is unknown,
// it falls back to the master and then to any slave. An error matches [ErrNoBroker].
func (c *Client) Broker(brokerName string, id int64) (addr string, slave bool, err error) {
	ids := (*c.routes.brokers.Load())[brokerName]
	if addr := ids[id]; addr != "" {
		return addr, id != route.MasterID, nil
	}
	for _, other := range slices.Sorted(maps.Keys(ids)) {
		if ids[other] != "" {
			return ids[other], other != route.MasterID, nil
		}
	}
	return "", false, fmt.Errorf("%w: %.300s", ErrNoBroker, brokerName)
}
