package meta

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// DefaultQuota is the default for both limits of a [Quota]. With the longest names, and with the retry and dead-letter topics
// of all groups, a registration still fits into the 16 MiB that name servers accept.
const DefaultQuota = 10_000

// SpareTopics is how far the retry topics of POP groups may exceed the limit.
const SpareTopics = 2000

// Quota says at how many topics and groups clients can create no more. Zero means no limit. The broker's own topics and groups
// do not count, nor do the retry and dead-letter topics that are named after a group.
type Quota struct {
	Topics, Groups int
	SystemTopics   int // how many the table holds
}

// SetQuota limits both tables, before their first use. Lock order: the topics before the groups.
func SetQuota(t *Topics, g *ConsumerGroups, current func() Quota) {
	t.groups, t.quota, g.quota = g, current, current
}

func noQuota() Quota { return Quota{} }

// topicCount is the number of topics that belong to no group, after so many edits of the two tables.
type topicCount struct {
	edits [2]int64
	n     int
}

// HasSpareRoom reports whether a topic fits if [SpareTopics] are added to the limit.
func (t *Topics) HasSpareRoom(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.checkRoom(name, SpareTopics) == nil
}

// checkRoom refuses a missing topic at the limit. The caller holds mu.
func (t *Topics) checkRoom(name string, spare int) error {
	q := t.quota()
	free := q.SystemTopics + spare
	if _, exists := t.entries.Get(name); exists || q.Topics == 0 || t.entries.Len()-free < q.Topics {
		return nil
	}
	g := t.groups
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.owns(name) {
		return nil
	}
	if edits := [2]int64{t.edits, g.edits}; t.counted == nil || t.counted.edits != edits {
		t.counted = &topicCount{edits: edits}
		for other := range t.entries.All() {
			if !g.owns(other) {
				t.counted.n++
			}
		}
	}
	if t.counted.n-free < q.Topics {
		return nil
	}
	return refusal.Forbidden.Errorf("cannot create topic %s: the limit of %d is reached; delete unused topics, or raise maxTopics", name, q.Topics)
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

// checkRoom refuses a new group at the limit. The caller holds mu.
func (g *ConsumerGroups) checkRoom(name string) error {
	limit, system := g.quota().Groups, names.SystemGroups()
	if limit == 0 || g.entries.Len()+len(g.unlisted)-len(system) < limit || g.unlisted[name] || slices.Contains(system, name) {
		return nil
	}
	return refusal.Forbidden.Errorf("cannot create group %s: the limit of %d is reached; delete unused groups, or raise maxConsumerGroups", name, limit)
}

// CountUnlisted counts a group that may have offsets without an entry. Unless it has offsets already, the limit applies.
func (g *ConsumerGroups) CountUnlisted(name string, hasOffsets bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, listed := g.entries.Get(name); listed || g.unlisted[name] || names.StoreGroup(name) {
		return nil
	}
	if !hasOffsets {
		if err := g.checkRoom(name); err != nil {
			return err
		}
	}
	g.unlisted[strings.Clone(name)] = true
	return nil
}
