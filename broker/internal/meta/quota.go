package meta

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// DefaultQuota is the default for both limits of a [Quota]. With the longest names, and with the retry and dead-letter topics
// of all groups, a registration still fits into the 16 MiB that name servers accept.
const DefaultQuota = 10_000

// SpareTopics is how far the retry topics of POP groups may exceed the limit.
const SpareTopics = 2000

// Quota says at how many topics and groups clients can create no more than their reserves. Zero means no limit. The broker's own
// topics and groups do not count, nor do the retry and dead-letter topics that are named after a group.
type Quota struct {
	Topics, Groups int
	SystemTopics   int // how many the table holds
}

// SetQuota limits both tables, before their first use. Lock order: the topics, the groups, the creators.
func SetQuota(t *Topics, g *ConsumerGroups, c *Creators, current func() Quota) {
	t.groups, t.quota, g.quota, t.creators, g.creators = g, current, current, c, c
}

func noQuota() Quota { return Quota{} }

// census says who holds the entries of a table, after so many edits of the topics and the groups. It is made only near the limit.
type census struct {
	edits [2]int64
	share.Ledger
}

// HasSpareRoom reports whether a topic fits if [SpareTopics] are added to the limit.
func (t *Topics) HasSpareRoom(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.quota()
	if _, exists := t.entries.Get(name); exists || !t.mayHave(q, SpareTopics) {
		return true
	}
	t.groups.mu.RLock()
	defer t.groups.mu.RUnlock()
	return t.groups.owns(name) || t.count(q).Used() < int64(q.Topics+SpareTopics)
}

// mayHave reports whether the table may exceed its limit by spare topics. The caller holds mu.
func (t *Topics) mayHave(q Quota, spare int) bool {
	return q.Topics > 0 && t.entries.Len()-q.SystemTopics >= q.Topics+spare
}

// takeRoom counts a topic for its creator, unless it exists. The caller holds mu, and then adds the topic.
func (t *Topics) takeRoom(by share.Owner, name string) error {
	q := t.quota()
	if _, exists := t.entries.Get(name); exists || q.Topics == 0 {
		return nil
	}
	t.groups.mu.RLock()
	defer t.groups.mu.RUnlock()
	switch {
	case t.groups.owns(name):
	case !t.mayHave(q, 0):
		t.creators.record(topicKey+name, by, false)
	case !t.creators.take(t.count(q), topicKey+name, by, q.Topics, share.Topics):
		return refusal.Forbidden.Errorf("cannot create topic %s: the limit of %d is reached, and this client's share is used up; "+
			"delete unused topics, or raise maxTopics", name, q.Topics)
	}
	return nil
}

// count returns who holds the topics that belong to no group. The caller holds the locks of both tables.
func (t *Topics) count(q Quota) *share.Ledger {
	if edits := [2]int64{t.edits, t.groups.edits}; t.counted == nil || t.counted.edits != edits {
		t.counted = &census{edits: edits}
		for name := range t.entries.All() {
			if !t.groups.owns(name) {
				t.creators.restore(&t.counted.Ledger, topicKey+name)
			}
		}
		t.counted.Restore(share.Owner{}, -int64(q.SystemTopics), false)
	}
	return &t.counted.Ledger
}

// owns reports whether a topic is the retry or dead-letter topic of a listed group. The caller holds mu.
func (g *ConsumerGroups) owns(topic string) bool {
	name, derived := strings.CutPrefix(topic, names.RetryPrefix)
	if !derived {
		name, derived = strings.CutPrefix(topic, names.DeadLetterPrefix)
	}
	_, listed := g.entries.Get(name)
	return derived && listed
}

// isFull reports whether the groups have reached their limit. The caller holds mu.
func (g *ConsumerGroups) isFull() bool {
	limit := g.quota().Groups
	return limit > 0 && g.entries.Len()+len(g.unlisted)-len(names.SystemGroups()) >= limit
}

// takeRoom counts a group without an entry for its creator. The caller holds mu, and then adds the group.
func (g *ConsumerGroups) takeRoom(by share.Owner, name string) error {
	switch limit := g.quota().Groups; {
	case limit == 0 || g.unlisted[name] || slices.Contains(names.SystemGroups(), name):
	case !g.isFull():
		g.creators.record(groupKey+name, by, false)
		g.counted = nil
	case !g.creators.take(g.count(), groupKey+name, by, limit, share.Groups):
		return refusal.Forbidden.Errorf("cannot create group %s: the limit of %d is reached, and this client's share is used up; "+
			"delete unused groups, or raise maxConsumerGroups", name, limit)
	}
	return nil
}

// count returns who holds the groups. The caller holds mu.
func (g *ConsumerGroups) count() *share.Ledger {
	if edits := [2]int64{1: g.edits}; g.counted == nil || g.counted.edits != edits {
		g.counted = &census{edits: edits}
		for name := range g.entries.All() {
			g.creators.restore(&g.counted.Ledger, groupKey+name)
		}
		for name := range g.unlisted {
			g.creators.restore(&g.counted.Ledger, groupKey+name)
		}
		g.counted.Restore(share.Owner{}, -int64(len(names.SystemGroups())), false)
	}
	return &g.counted.Ledger
}

// CountUnlisted counts a group that may have offsets without an entry. Unless it has offsets already, the limit applies.
func (g *ConsumerGroups) CountUnlisted(by share.Owner, name string, hasOffsets bool) error {
	full := false
	defer func() { g.creators.SaveIf(full) }() // without the lock
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, listed := g.entries.Get(name); listed || g.unlisted[name] || names.StoreGroup(name) {
		return nil
	}
	if hasOffsets {
		g.counted = nil
	} else if err := g.takeRoom(by, name); err != nil {
		return err
	}
	g.unlisted[strings.Clone(name)] = true
	full = g.isFull()
	return nil
}
