package broker

import (
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// group holds the consumer group settings that request handlers use.
type group struct {
	enabled, broadcast, notify bool
	retryQueues, retryMax      int32
}

// groups is config/subscriptionGroup.json in memory.
type groups struct {
	table[config.Group]
	forbidden *config.Map[string, *config.Map[string, int32]] // permission bits by group and topic; part of the file
}

func newGroups() *groups {
	file := &config.SubscriptionGroups{}
	return &groups{table[config.Group]{file: file, header: &file.Header, entries: &file.Table}, &file.Forbidden}
}

// maxGroupLength limits a group's name, in bytes, so that the name of its retry topic fits.
const maxGroupLength = naming.MaxGroup

// validGroup reports whether a group name is valid. The name becomes part of topic names and file keys.
func validGroup(name string) bool { return naming.CheckGroup(name) == nil }

// checkGroup refuses a group that cannot have offsets. An existing group keeps working, whatever its name.
func (b *Broker) checkGroup(name string) error {
	err := naming.CheckGroup(name)
	if err == nil || !systopic.StoreGroup(name) && (!b.groups.lacks(name) || len(b.store.ConsumedTopics(name)) > 0) {
		return nil
	}
	return refused(remoting.SystemError, "%v", err)
}

// systemGroups returns the groups that every broker has.
func systemGroups() []string {
	return []string{
		"TOOLS_CONSUMER", "FILTERSRV_CONSUMER", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY", "CID_ONSAPI_PULL", "CID_ONSAPI_PERMISSION",
		"CID_ONSAPI_OWNER",
	}
}

func (g *groups) get(name string) (group, bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	c, ok := g.entries.Get(name)
	if !ok {
		return group{}, false
	}
	return groupOf(c), true
}

func groupOf(c *config.Group) group {
	return group{
		enabled: c.ConsumeEnable, broadcast: c.ConsumeBroadcastEnable, notify: c.NotifyConsumerIDsChanged,
		retryQueues: c.RetryQueues, retryMax: c.RetryMaxTimes,
	}
}

// findGroup returns a group, which it creates if that is allowed. A follower only assumes the settings of a new group.
func (b *Broker) findGroup(name string) (group, bool, error) {
	auto := !b.live().NoAutoGroups
	g, known, err := b.groups.find(name, auto && !b.follows())
	if !known && auto && b.follows() && validGroup(name) {
		return groupOf(config.NewGroup(name)), true, nil
	}
	return g, known, err
}

// find returns a group. If create is set, it creates a missing one.
func (g *groups) find(name string, create bool) (group, bool, error) {
	if found, ok := g.get(name); ok || !create || !validGroup(name) {
		return found, ok, nil
	}
	err := g.create([]string{name})
	found, ok := g.get(name)
	return found, ok, err
}

// create creates the missing groups that have valid names. On a full disk they may consume, and are saved later.
func (g *groups) create(names []string) error {
	if !slices.ContainsFunc(names, g.lacks) {
		return nil
	}
	_, err := g.update(func() (changed bool) {
		for _, name := range names {
			if validGroup(name) {
				name = strings.Clone(name) // do not retain the request header
				changed = g.addMissing(name, config.NewGroup(name)) || changed
			}
		}
		return changed
	})
	return unlessDiskFull(err)
}

// put creates or updates groups. An existing entry keeps the fields that this broker does not know.
func (g *groups) put(list []*config.Group) error {
	_, err := g.update(func() bool {
		for _, c := range list {
			g.addMissing(c.Name, c)
			e, _ := g.entries.Get(c.Name)
			e.ConsumeEnable, e.ConsumeFromMinEnable, e.ConsumeBroadcastEnable = c.ConsumeEnable, c.ConsumeFromMinEnable, c.ConsumeBroadcastEnable
			e.RetryQueues, e.RetryMaxTimes, e.BrokerID = c.RetryQueues, c.RetryMaxTimes, c.BrokerID
			e.WhichBrokerWhenConsumeSlowly, e.NotifyConsumerIDsChanged = c.WhichBrokerWhenConsumeSlowly, c.NotifyConsumerIDsChanged
			e.ConsumeMessageOrderly, e.ConsumeTimeoutMinutes, e.SysFlag = c.ConsumeMessageOrderly, c.ConsumeTimeoutMinutes, c.SysFlag
			if !c.RetryPolicy.IsZero() {
				e.RetryPolicy = c.RetryPolicy
			}
		}
		return true
	})
	return err
}

// names returns the sorted names of all groups.
func (g *groups) names() (names []string) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	for name := range g.entries.All() {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// mayPull reports false if an administrator has forbidden the group to read the topic.
func (g *groups) mayPull(name, topic string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if topics, ok := g.forbidden.Get(name); ok {
		bits, _ := topics.Get(topic)
		return bits&permRead == 0
	}
	return true
}

func (g *groups) setMayPull(name, topic string, allowed bool) error {
	_, err := g.update(func() bool {
		topics, ok := g.forbidden.Get(name)
		if !ok {
			topics = &config.Map[string, int32]{}
			g.forbidden.Set(name, topics)
		}
		if allowed {
			topics.Delete(topic)
		} else {
			topics.Set(topic, permRead)
		}
		if topics.Len() == 0 {
			g.forbidden.Delete(name)
		}
		return true
	})
	return err
}

// remove deletes a group and its forbidden topics.
func (g *groups) remove(name string) (existed bool, err error) {
	g.mu.Lock()
	g.forbidden.Delete(name)
	g.mu.Unlock()
	return g.table.remove(name)
}
