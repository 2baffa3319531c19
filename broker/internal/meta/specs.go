package meta

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/config"
)

// TopicSpec describes a topic as administrators and name servers see it.
type TopicSpec struct {
	Name                                         string
	ReadQueueNums, WriteQueueNums, Perm, SysFlag int32
	FilterType                                   string
	Order                                        bool
	Attributes                                   map[string]string // in a change, these are [AttributeChanges]
}

// Set returns the edit that creates or updates topics. An existing entry keeps the fields that this broker does not know.
func Set(list []TopicSpec) func(*config.Topics) bool {
	return func(file *config.Topics) bool {
		for _, c := range list {
			e, ok := file.Table.Get(c.Name)
			if !ok {
				e = config.NewTopic(c.Name)
				file.Table.Set(c.Name, e)
			}
			e.ReadQueues, e.WriteQueues, e.Perm, e.SysFlag, e.Order = c.ReadQueueNums, c.WriteQueueNums, c.Perm, c.SysFlag, c.Order
			e.FilterType = "SINGLE_TAG"
			if c.FilterType == "MULTI_TAG" {
				e.FilterType = "MULTI_TAG"
			}
			AttributeChanges(c.Attributes).applyTo(&e.Attributes)
		}
		return true
	}
}

func specOf(name string, c *config.Topic, perm int32) TopicSpec {
	t := TopicSpec{
		Name: name, ReadQueueNums: c.ReadQueues, WriteQueueNums: c.WriteQueues, Perm: perm, SysFlag: c.SysFlag,
		FilterType: c.FilterType, Order: c.Order,
	}
	if c.Attributes.Len() > 0 {
		t.Attributes = maps.Collect(c.Attributes.All())
	}
	return t
}

// Spec describes one topic.
func (t *Topics) Spec(name string) (spec TopicSpec, ok bool) {
	ok = t.ReadEntry(name, func(c *config.Topic) { spec = specOf(name, c, c.Perm) })
	return spec, ok
}

// Listing describes all topics at one version.
type Listing struct {
	Version config.DataVersion
	Topics  []TopicSpec
}

// AddedSince returns the topics that an earlier listing lacks, if nothing else has changed.
func (l Listing) AddedSince(earlier []TopicSpec) []TopicSpec {
	n := len(earlier)
	if n == 0 || n > len(l.Topics) || !slices.EqualFunc(earlier, l.Topics[:n], TopicSpec.equal) {
		return nil
	}
	return l.Topics[n:]
}

func (t TopicSpec) equal(u TopicSpec) bool {
	return t.Name == u.Name && t.ReadQueueNums == u.ReadQueueNums && t.WriteQueueNums == u.WriteQueueNums && t.Perm == u.Perm &&
		t.SysFlag == u.SysFlag && t.FilterType == u.FilterType && t.Order == u.Order && maps.Equal(t.Attributes, u.Attributes)
}

// List describes all topics as a broker with the given permission offers them.
func (t *Topics) List(permission int32) Listing {
	t.mu.RLock()
	defer t.mu.RUnlock()
	g := Listing{Version: *t.header.Version, Topics: make([]TopicSpec, 0, t.entries.Len())}
	for name, c := range t.entries.All() {
		perm := c.Perm
		if permission != config.PermRead|config.PermWrite {
			perm = permission
			if t.store.Dialect().ReportsAsV5 {
				perm = c.Perm & permission
			}
		}
		g.Topics = append(g.Topics, specOf(name, c, perm))
	}
	return g
}
