package broker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/filter"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// member is one client of a group, on one connection.
type member struct {
	id       string
	language remoting.Language
	version  int32
	seen     time.Time
	// accessKey signed the heartbeat, "" if it was not signed.
	accessKey string
}

// subscription is a consumer group's filter for one topic.
type subscription struct {
	version    int64 // ms in Java, ns in the Go client
	expression string
	filter     filter.Codes
	sql        bool
}

// consumerGroup is the connected part of a consumer group.
type consumerGroup struct {
	kind, model, from string
	members           map[*remoting.Conn]*member
	subscriptions     map[string]*subscription // by topic; replaced, never modified
	size              int64                    // estimated bytes of the subscriptions
	list              atomic.Pointer[[]byte]   // cache of memberList; nil after the members change
}

// clients holds the connected clients by group.
type clients struct {
	mu        sync.RWMutex
	producers map[string]map[*remoting.Conn]*member
	counted   map[*remoting.Conn]int // the number of groups of each connection
	size      int64                  // estimated bytes of all subscriptions
	turns     map[string]int         // the next producer to check, by group
	consumers map[string]*consumerGroup
}

func newClients() *clients {
	return &clients{producers: map[string]map[*remoting.Conn]*member{}, counted: map[*remoting.Conn]int{}, turns: map[string]int{}, consumers: map[string]*consumerGroup{}}
}

// registerProducer records a producer's heartbeat. A connection may join at most maxHeartbeatGroups groups.
func (k *clients) registerProducer(group string, c *remoting.Conn, m member) {
	k.mu.Lock()
	defer k.mu.Unlock()
	members := k.producers[group]
	if _, there := members[c]; !there && (len(group) > maxProducerGroup || !k.count(c)) {
		return
	}
	if members == nil {
		members = map[*remoting.Conn]*member{}
		k.producers[strings.Clone(group)] = members
	}
	members[c] = &m
}

// maxProducerGroup limits a producer group's name, in bytes. Clients allow 255 characters.
const maxProducerGroup = 1 << 10

// count counts one more group for a connection. It returns false at the limit.
func (k *clients) count(c *remoting.Conn) bool {
	if k.counted[c] >= maxHeartbeatGroups {
		return false
	}
	k.counted[c]++
	return true
}

// uncount reverses count.
func (k *clients) uncount(c *remoting.Conn) {
	if k.counted[c]--; k.counted[c] == 0 {
		delete(k.counted, c)
	}
}

// maxSubscribed limits the memory of all subscriptions, in bytes.
const maxSubscribed = 64 << 20

var errTooManySubscriptions = errors.New("too many groups or subscriptions")

// registerConsumer records a consumer's heartbeat and subscriptions. It reports whether a member joined or the set of
// topics changed. If a limit would be exceeded, it returns an error and changes nothing.
func (k *clients) registerConsumer(h *consumerData, c *remoting.Conn, m member) (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	g, size := k.consumers[h.group], h.size()
	if g == nil {
		g = &consumerGroup{members: map[*remoting.Conn]*member{}}
	}
	if h.unchanged {
		size = g.size
	}
	before, there := g.members[c]
	if size > g.size && k.size+size-g.size > maxSubscribed || !there && !k.count(c) {
		return false, fmt.Errorf("group %s: %w", h.group, errTooManySubscriptions)
	}
	k.consumers[h.group] = g
	k.size, g.size = k.size+size-g.size, size
	g.kind, g.model, g.from = h.kind, h.model, h.from
	changed = !there
	if !there || before.id != m.id {
		g.list.Store(nil)
	}
	g.members[c] = &m
	if h.unchanged {
		return changed, nil
	}
	next := make(map[string]*subscription, len(h.subscriptions))
	for topic, s := range h.subscriptions {
		before := g.subscriptions[topic]
		if before == nil {
			changed = true
		} else if before.version > s.version {
			s = before
		}
		next[topic] = s
	}
	for topic := range g.subscriptions {
		if next[topic] == nil {
			changed = true
		}
	}
	g.subscriptions = next
	return changed, nil
}

// subscription returns a group's subscription to a topic, whether the group broadcasts, and whether it is connected.
func (k *clients) subscription(group, topic string) (s *subscription, broadcast, known bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	g := k.consumers[group]
	if g == nil {
		return nil, false, false
	}
	return g.subscriptions[topic], g.model == "BROADCASTING", true
}

// memberList returns the response body for 38: a group's sorted client ids, or nil. The body is cached because all
// members request it at the same time.
func (k *clients) memberList(group string) []byte {
	k.mu.RLock()
	defer k.mu.RUnlock()
	g := k.consumers[group]
	if g == nil {
		return nil
	}
	if kept := g.list.Load(); kept != nil {
		return *kept
	}
	ids := make([]string, 0, len(g.members))
	for _, m := range g.members {
		ids = append(ids, m.id)
	}
	slices.Sort(ids)
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("consumerIdList"), slices.Compact(ids), fastjson.AppendString)
	list := o.Close()
	g.list.Store(&list)
	return list
}

// connected is a client of a consumer group and its connection.
type connected struct {
	member
	conn *remoting.Conn
}

// members returns the clients of a consumer group, sorted by id.
func (k *clients) members(group string) (list []connected) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if g := k.consumers[group]; g != nil {
		for c, m := range g.members {
			list = append(list, connected{*m, c})
		}
	}
	slices.SortFunc(list, func(a, b connected) int { return cmp.Compare(a.id, b.id) })
	return list
}

// conns returns the connections of a consumer group.
func (k *clients) conns(group string) []*remoting.Conn {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if g := k.consumers[group]; g != nil {
		return slices.Collect(maps.Keys(g.members))
	}
	return nil
}

func (k *clients) leaveProducer(group string, c *remoting.Conn) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if members := k.producers[group]; members != nil {
		k.dropProducer(group, members, c)
	}
}

func (k *clients) dropProducer(group string, members map[*remoting.Conn]*member, c *remoting.Conn) {
	if _, there := members[c]; there {
		k.uncount(c)
	}
	if delete(members, c); len(members) == 0 {
		delete(k.producers, group)
		delete(k.turns, group)
	}
}

// producersOf returns a limited number of a group's connections that pass may. Each call starts at the next producer.
func (k *clients) producersOf(group string, most int, may func(c *remoting.Conn, accessKey string) bool) []*remoting.Conn {
	k.mu.Lock()
	defer k.mu.Unlock()
	members := k.producers[group]
	all := slices.SortedFunc(maps.Keys(members), func(a, b *remoting.Conn) int {
		return cmp.Or(cmp.Compare(members[a].id, members[b].id), cmp.Compare(a.RemoteAddr(), b.RemoteAddr()))
	})
	all = slices.DeleteFunc(all, func(c *remoting.Conn) bool { return !may(c, members[c].accessKey) })
	if len(all) == 0 {
		return nil
	}
	first := k.turns[group] % len(all)
	k.turns[group] = first + 1
	all = slices.Concat(all[first:], all[:first])
	return all[:min(len(all), most)]
}

func (k *clients) leaveConsumer(group string, c *remoting.Conn) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.dropConsumer(group, c)
}

func (k *clients) dropConsumer(group string, c *remoting.Conn) bool {
	g := k.consumers[group]
	if g == nil || g.members[c] == nil {
		return false
	}
	k.uncount(c)
	g.list.Store(nil)
	if delete(g.members, c); len(g.members) == 0 {
		k.size -= g.size
		delete(k.consumers, group)
	}
	return true
}

// lost removes a connection from all groups and returns the consumer groups that it left.
func (k *clients) lost(c *remoting.Conn) (groups []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for group, members := range k.producers {
		k.dropProducer(group, members, c)
	}
	for group := range k.consumers {
		if k.dropConsumer(group, c) {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return groups
}

// silent returns the connections without a heartbeat since the given time.
func (k *clients) silent(since time.Time) []*remoting.Conn {
	last := map[*remoting.Conn]time.Time{}
	note := func(members map[*remoting.Conn]*member) {
		for c, m := range members {
			if m.seen.After(last[c]) {
				last[c] = m.seen
			}
		}
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, members := range k.producers {
		note(members)
	}
	for _, g := range k.consumers {
		note(g.members)
	}
	var silent []*remoting.Conn
	for c, seen := range last {
		if seen.Before(since) {
			silent = append(silent, c)
		}
	}
	slices.SortFunc(silent, func(a, b *remoting.Conn) int { return cmp.Compare(a.RemoteAddr(), b.RemoteAddr()) })
	return silent
}

// counts returns the numbers of connected groups.
func (k *clients) counts() (producers, consumers int) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return len(k.producers), len(k.consumers)
}

// hasProducer reports whether a producer of the group is connected.
func (k *clients) hasProducer(group string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.producers[group]) > 0
}

// find returns a consumer's connection and version, or nil.
func (k *clients) find(group, id string) (client *remoting.Conn, version int32) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if g := k.consumers[group]; g != nil {
		return connOf(g.members, id)
	}
	return nil, 0
}

// producer returns the connection of a client in any producer group, or nil.
func (k *clients) producer(id string) *remoting.Conn {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, members := range k.producers {
		if c, _ := connOf(members, id); c != nil {
			return c
		}
	}
	return nil
}

func connOf(members map[*remoting.Conn]*member, id string) (*remoting.Conn, int32) {
	for c, m := range members {
		if m.id == id {
			return c, m.version
		}
	}
	return nil, 0
}
