package core

import (
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// View reads a broker's status. It changes nothing, and shows no message and no secret. [Admin.View] returns it.
type View struct {
	*state
	storeStatus
	connected

	// Delays returns the progress of the delay levels.
	Delays func() []progress.Delay
}

// storeStatus is the part of the store that a View shows.
type storeStatus interface {
	Bounds() (start, end int64)
	SkippedBefore() int64
	Backlog() (unsynced, undispatched int64)
	Retention() *retention.Retainer
	ConsumerOffsets() []progress.Offset
	DelayOffsets() map[int32]int64
}

// connected is the part of the clients that a View shows.
type connected interface {
	ProducerGroups() []string
	Producers(group string) []clients.Member
}

// Consumers returns a group's subscriptions and members. For a group without heartbeats, it returns the connections that pop.
func (c *View) Consumers(group string) (clients.Consumer, []clients.Member) {
	if g, members := c.clients.Consumers(group); len(members) > 0 {
		return g, members
	}
	return c.poppers.Consumers(group)
}

// RequestModes returns the text of messageRequestMode.json.
func (c *View) RequestModes() ([]byte, error) { return c.modes.Text() }

// Topic describes one topic.
func (c *View) Topic(name string) (meta.TopicSpec, error) {
	t, ok := c.topics.Spec(name)
	if !ok {
		return t, noTopic(name)
	}
	return t, nil
}

func noTopic(name string) error { return refusal.NoTopic.Errorf("topic[%s] not exist", name) }

// Topics describes all topics.
func (c *View) Topics() meta.Listing { return c.topics.List(config.PermRead | config.PermWrite) }

// TopicsVersion returns the version of the topics.
func (c *View) TopicsVersion() config.DataVersion { return c.topics.Version() }

// SystemTopics returns the sorted names of the reserved topics, also of those that do not exist yet.
func (c *View) SystemTopics() []string {
	list := []string{names.AutoCreateTopic, names.ScheduleTopic, names.HalfTopic, names.OpTopic, names.GiveUpTopic, names.TraceTopic}
	for _, t := range systemTopics(c.settings(), c.dialect) {
		list = append(list, t.Name)
	}
	if c.dialect.ListsInternalTopics {
		list = append(list, names.CheckpointTopic)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// ReadGroups calls read with the settings of all groups, which read must neither change nor keep.
func (c *View) ReadGroups(read func(*config.SubscriptionGroups)) { c.groups.Read(read) }

// GroupsOf returns the sorted groups that subscribe to a topic or have offsets in it.
func (c *View) GroupsOf(topic string) []string {
	groups := append(slices.DeleteFunc(c.store.ConsumerGroups(topic), names.StoreGroup), c.clients.Subscribers(topic)...)
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Peers returns the addresses of the leader and of all members. It reports false for a single broker.
func (c *View) Peers() (leader string, all []string, ok bool) {
	if c.member == nil {
		return "", nil, false
	}
	s := c.member.Status()
	for _, p := range s.Peers {
		all = append(all, p.Addr)
	}
	return s.Leader, all, true
}

// Deposed asks a majority whether a broker that believes it leads has lost the lead.
func (c *View) Deposed() bool { return c.term != nil && c.term.Verify() != nil }

// FirstStoreTime returns the store time of the oldest message that consumers can read, in Unix milliseconds, or -1.
func (c *View) FirstStoreTime() int64 {
	if time, ok := c.parts().OldestKeptTime(); ok {
		return time
	}
	start, _ := c.store.Bounds()
	for r, err := range c.parts().Records(start) {
		if err != nil {
			break
		}
		return r.StoreTimestamp
	}
	return -1
}
