package meta

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// ConsumerGroup holds the consumer group settings that operations use.
type ConsumerGroup struct {
	Enabled, Broadcast, Notify bool
	Ordered                    bool // for gRPC consumers
	RetryQueues, RetryMax      int32
	PriorityFactor             int32
}

// clientRetries is the limit that clients send if their user has chosen none.
const clientRetries = 16

// RetryLimit returns how often a message is retried, in every protocol. A limit that a client has chosen outranks its group's.
// For a group, a negative limit means none. For a client, it leaves the choice to the group.
func RetryLimit(ofGroup, ofClient int32) int32 {
	switch {
	case ofGroup < 0 && (ofClient < 0 || ofClient == clientRetries):
		return math.MaxInt32 - 1 // the number of attempts must fit too
	case ofClient >= 0:
		return ofClient
	}
	return min(ofGroup, math.MaxInt32-1)
}

// ConsumerGroups is config/subscriptionGroup.json in memory.
type ConsumerGroups struct {
	table[config.SubscriptionGroups, config.Group]

	quota    func() Quota
	creators *Creators
	unlisted map[string]bool // see CountUnlisted; guarded by mu
	counted  *census         // guarded by mu
}

// NewConsumerGroups returns an empty table.
func NewConsumerGroups() *ConsumerGroups {
	file := &config.SubscriptionGroups{}
	return &ConsumerGroups{
		file: file, header: &file.Header, entries: &file.Table,
		quota: noQuota, creators: NewCreators(), unlisted: map[string]bool{},
	}
}

// ValidGroup reports whether a group name is valid. The name becomes part of topic names and file keys.
func ValidGroup(name string) bool { return names.CheckGroup(name) == nil }

// Limits of a group's settings. Each retry queue takes a directory.
const (
	maxRetryQueues = 1 << 10
	maxRetries     = 1 << 20
)

// CheckGroup returns what is wrong with the settings that an administrator gives to a group.
func CheckGroup(g *config.Group) error {
	named := ValidGroup(g.Name) || names.StoreGroup(g.Name)
	validQueues := 0 <= g.RetryQueues && g.RetryQueues <= maxRetryQueues
	validRetries := -1 <= g.RetryMaxTimes && g.RetryMaxTimes <= maxRetries
	if !named || !validQueues || !validRetries {
		return refusal.Invalid.Errorf("group %q: %d retry queues, %d retries: want a name of 1 to %d letters, digits and %%, |, - or _, "+
			"0 to %d queues and -1 to %d retries", g.Name, g.RetryQueues, g.RetryMaxTimes, names.MaxGroup, maxRetryQueues, maxRetries)
	}
	return nil
}

// Get returns a group's settings.
func (g *ConsumerGroups) Get(name string) (group ConsumerGroup, ok bool) {
	ok = g.ReadEntry(name, func(c *config.Group) { group = groupOf(c) })
	return group, ok
}

func groupOf(c *config.Group) ConsumerGroup {
	return ConsumerGroup{
		Enabled: c.ConsumeEnable, Broadcast: c.ConsumeBroadcastEnable, Notify: c.NotifyConsumerIDsChanged, Ordered: c.ConsumeMessageOrderly,
		RetryQueues: c.RetryQueues, RetryMax: c.RetryMaxTimes, PriorityFactor: jobs.FactorOf(c),
	}
}

// DefaultGroup returns the settings of a new group.
func DefaultGroup() ConsumerGroup { return groupOf(config.NewGroup("")) }

// Find returns a group. If create is set, it creates a missing one.
func (g *ConsumerGroups) Find(by share.Owner, name string, create bool) (ConsumerGroup, bool, error) {
	if found, ok := g.Get(name); ok || !create || !ValidGroup(name) {
		return found, ok, nil
	}
	err := g.Create(by, []string{name})
	found, ok := g.Get(name)
	return found, ok, err
}

// Create creates the missing groups that have valid names. They may consume before they are saved.
// It returns a refusal if the quota has left one out.
func (g *ConsumerGroups) Create(by share.Owner, names []string) error {
	if !slices.ContainsFunc(names, g.Lacks) {
		return nil
	}
	var refused error
	full := false
	_, err := g.updateSoon(func() (changed bool) {
		for _, name := range names {
			if _, exists := g.entries.Get(name); exists || !ValidGroup(name) {
				continue
			}
			if err := g.takeRoom(by, name); err != nil {
				refused = err
				continue
			}
			name = strings.Clone(name) // do not retain the request header
			g.entries.Set(name, config.NewGroup(name))
			delete(g.unlisted, name)
			changed, full = true, g.isFull()
		}
		return changed
	})
	g.creators.SaveIf(full)
	return cmp.Or(UnlessDiskFull(err), refused)
}

// Put creates or updates groups, whose Attributes are changes. An existing entry keeps the fields that this broker does not know.
func (g *ConsumerGroups) Put(list []*config.Group) error {
	return g.Edit(func(*config.SubscriptionGroups) bool {
		for _, c := range list {
			changes := AttributeChanges(maps.Collect(c.Attributes.All()))
			c.Attributes = config.Map[string, string]{}
			g.addMissing(c.Name, c)
			delete(g.unlisted, c.Name)
			e, _ := g.entries.Get(c.Name)
			e.ConsumeEnable, e.ConsumeFromMinEnable, e.ConsumeBroadcastEnable = c.ConsumeEnable, c.ConsumeFromMinEnable, c.ConsumeBroadcastEnable
			e.RetryQueues, e.RetryMaxTimes, e.BrokerID = c.RetryQueues, c.RetryMaxTimes, c.BrokerID
			e.WhichBrokerWhenConsumeSlowly, e.NotifyConsumerIDsChanged = c.WhichBrokerWhenConsumeSlowly, c.NotifyConsumerIDsChanged
			e.ConsumeMessageOrderly, e.ConsumeTimeoutMinutes, e.SysFlag = c.ConsumeMessageOrderly, c.ConsumeTimeoutMinutes, c.SysFlag
			changes.applyTo(&e.Attributes)
			if !c.RetryPolicy.IsZero() {
				e.RetryPolicy = c.RetryPolicy
			}
		}
		return true
	})
}

// Names returns the sorted names of all groups.
func (g *ConsumerGroups) Names() (names []string) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for name := range g.entries.All() {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// MayPull reports false if an administrator has forbidden the group to read the topic.
func (g *ConsumerGroups) MayPull(name, topic string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if topics, ok := g.file.Forbidden.Get(name); ok {
		bits, _ := topics.Get(topic)
		return bits&config.PermRead == 0
	}
	return true
}

// SetMayPull allows or forbids a group to read a topic.
func (g *ConsumerGroups) SetMayPull(name, topic string, allowed bool) error {
	return g.Edit(func(*config.SubscriptionGroups) bool {
		topics, ok := g.file.Forbidden.Get(name)
		if !ok {
			topics = &config.Map[string, int32]{}
			g.file.Forbidden.Set(name, topics)
		}
		if allowed {
			topics.Delete(topic)
		} else {
			topics.Set(topic, config.PermRead)
		}
		if topics.Len() == 0 {
			g.file.Forbidden.Delete(name)
		}
		return true
	})
}

// Remove deletes a group and its forbidden topics.
func (g *ConsumerGroups) Remove(name string) error {
	g.mu.Lock()
	g.file.Forbidden.Delete(name)
	delete(g.unlisted, name)
	g.counted = nil
	g.mu.Unlock()
	g.creators.forget(groupKey + name)
	return g.table.Remove(name)
}
