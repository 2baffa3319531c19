package clients

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// MaxGroups limits the groups that one session may join.
const MaxGroups = 1 << 12

// consumerGroup is the connected part of a consumer group.
type consumerGroup struct {
	kind, model, from string
	members           map[Session]*Member
	variantOf         map[Session]*variant     // of each member
	variants          []*variant               // in the order of their last heartbeats
	subscriptions     map[string]*Subscription // the last variant's topics, each with the highest version; replaced, never modified
	list              atomic.Pointer[[]byte]   // cache of MemberList; nil after the members change
}

// Registry holds the connected clients by group.
type Registry struct {
	mu        sync.RWMutex
	producers map[string]map[Session]*Member
	counted   map[Session]int // the number of groups of each connection
	sizes     share.Ledger    // estimated bytes of all subscriptions
	turns     map[string]int  // the next producer to check, by group
	consumers map[string]*consumerGroup
	claims    map[string][]claim // of producers by client id, oldest first
	requests  requests
}

// NewRegistry returns a registry without clients.
func NewRegistry() *Registry {
	return &Registry{
		producers: map[string]map[Session]*Member{}, counted: map[Session]int{}, turns: map[string]int{}, consumers: map[string]*consumerGroup{},
		claims: map[string][]claim{}, requests: requests{maphash.MakeSeed(), map[uint64]string{}, map[string][]uint64{}},
	}
}

// JoinProducer records a producer's heartbeat. A connection may join at most MaxGroups groups.
func (r *Registry) JoinProducer(group string, m Member) {
	c := m.Session
	r.mu.Lock()
	defer r.mu.Unlock()
	members := r.producers[group]
	if _, there := members[c]; !there {
		if len(group) > maxProducerGroup || r.counted[c] >= MaxGroups {
			return
		}
		r.counted[c]++
	}
	if members == nil {
		members = map[Session]*Member{}
		r.producers[strings.Clone(group)] = members
	}
	r.addClaim(&m)
	r.dropClaim(members[c])
	members[c] = &m
}

// maxProducerGroup limits a producer group's name, in bytes. Clients allow 255 characters.
const maxProducerGroup = 1 << 10

// uncount counts one group less for a connection.
func (r *Registry) uncount(c Session) {
	r.counted[c]--
	if r.counted[c] == 0 {
		delete(r.counted, c)
	}
}

// maxSubscribed limits the memory of all subscriptions, in bytes.
const maxSubscribed = 64 << 20

var errTooManySubscriptions = errors.New("too many groups or subscriptions")

// ErrForeignID means that a member of another account has the client id.
var ErrForeignID = errors.New("another account has this client id in the group: give the client another instance name")

// JoinConsumer records a consumer's heartbeat and subscriptions. It reports whether a member joined or the set of
// topics changed. If a limit would be exceeded, or with [ErrForeignID], it changes nothing.
func (r *Registry) JoinConsumer(h *Consumer, m Member) (changed bool, err error) {
	c := m.Session
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.consumers[h.Group]
	if g == nil {
		g = &consumerGroup{members: map[Session]*Member{}, variantOf: map[Session]*variant{}}
	}
	before, there := g.members[c]
	renews := there && before.ID == m.ID && before.Owner == m.Owner
	if !renews && g.hasRival(&m) {
		return false, fmt.Errorf("group %s, client %.80q: %w", h.Group, m.ID, ErrForeignID)
	}
	tooManyGroups := !there && r.counted[c] >= MaxGroups
	fits := !tooManyGroups && r.subscribe(g, &m, h)
	if !fits {
		return false, fmt.Errorf("group %s: %w", h.Group, errTooManySubscriptions)
	}
	if !there {
		r.counted[c]++
	}
	r.consumers[h.Group] = g
	g.kind, g.model, g.from = h.Kind, h.Model, h.From
	if !there || before.ID != m.ID {
		g.list.Store(nil)
	}
	g.members[c] = &m
	return g.summarize() || !there, nil
}

// hasRival reports whether another account uses a member's id. The ids of clients that only pop decide nothing.
func (g *consumerGroup) hasRival(m *Member) bool {
	for s, other := range g.members {
		sameID := s != m.Session && other.ID == m.ID && !other.Pops && !m.Pops
		if sameID && other.Owner.Account != m.Owner.Account {
			return true
		}
	}
	return false
}

// LeaveProducer removes a session from a producer group.
func (r *Registry) LeaveProducer(group string, c Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropProducer(group, c)
}

func (r *Registry) dropProducer(group string, c Session) {
	members := r.producers[group]
	if _, there := members[c]; there {
		r.uncount(c)
	}
	r.dropClaim(members[c])
	delete(members, c)
	if len(members) == 0 {
		delete(r.producers, group)
		delete(r.turns, group)
	}
}

// LeaveConsumer removes a session from a consumer group, and reports whether it was a member.
func (r *Registry) LeaveConsumer(group string, c Session) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dropConsumer(group, c)
}

func (r *Registry) dropConsumer(group string, c Session) bool {
	g := r.consumers[group]
	if g == nil || g.members[c] == nil {
		return false
	}
	r.uncount(c)
	g.list.Store(nil)
	delete(g.members, c)
	r.unsubscribe(g, c)
	if len(g.members) == 0 {
		delete(r.consumers, group)
	} else {
		g.summarize()
	}
	return true
}

// Lost removes a connection from all groups and returns the consumer groups that it left.
func (r *Registry) Lost(c Session) (groups []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for group := range r.producers {
		r.dropProducer(group, c)
	}
	for group := range r.consumers {
		if r.dropConsumer(group, c) {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	return groups
}

// Silent returns the connections without a heartbeat since the given time.
func (r *Registry) Silent(since time.Time) []Session {
	last := map[Session]time.Time{}
	record := func(members map[Session]*Member) {
		for c, m := range members {
			if m.Seen.After(last[c]) {
				last[c] = m.Seen
			}
		}
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, members := range r.producers {
		record(members)
	}
	for _, g := range r.consumers {
		record(g.members)
	}
	var silent []Session
	for c, seen := range last {
		if seen.Before(since) {
			silent = append(silent, c)
		}
	}
	slices.SortFunc(silent, func(a, b Session) int { return cmp.Compare(a.RemoteAddr(), b.RemoteAddr()) })
	return silent
}

// Counts returns the numbers of connected groups.
func (r *Registry) Counts() (producers, consumers int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.producers), len(r.consumers)
}
