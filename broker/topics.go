package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/route"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// Permissions of topics and of the broker.
const (
	permInherit int32 = config.PermInherit
	permWrite   int32 = config.PermWrite
	permRead    int32 = config.PermRead
)

// maxTopicLength limits the topic names of clients, in bytes.
const maxTopicLength = 127

// topic holds the topic settings that request handlers use.
type topic struct {
	readQueues, writeQueues, perm, sysFlag int32
	order, compacted, unsaved              bool
}

// topics is config/topics.json in memory.
type topics struct {
	table[config.Topic]
	unsaved  map[string]bool // created for a message, and perhaps not in the file; guarded by mu
	policyMu sync.Mutex      // held by editPolicies; before saveMu
}

func newTopics() *topics {
	file := &config.Topics{}
	return &topics{table: table[config.Topic]{file: file, header: &file.Header, entries: &file.Table}, unsaved: map[string]bool{}}
}

// systemTopics returns the topics that a broker creates at startup.
func systemTopics(o *Options, rules *dialect.Dialect) []*config.Topic {
	of := func(name string, queues, perm int32) *config.Topic {
		t := config.NewTopic(name)
		t.ReadQueues, t.WriteQueues, t.Perm = queues, queues, perm
		return t
	}
	usable := func(no bool) int32 {
		if no {
			return permInherit
		}
		return permInherit | permRead | permWrite
	}
	const both = permRead | permWrite
	list := []*config.Topic{of(systopic.SelfTest, 1, both)}
	if !o.NoAutoTopics {
		list = append(list, of(systopic.AutoCreate, o.DefaultTopicQueues, permInherit|both))
	}
	list = append(list, of(systopic.Benchmark, 1024, both), of(o.Cluster, 16, usable(o.NoClusterTopic)), of(o.Name, 1, usable(o.NoBrokerTopic)),
		of(systopic.OffsetMoved, 1, both))
	if rules.HasStateTable { // 3.1 has none of the remaining topics
		return list
	}
	list = append(list, of(systopic.Schedule, 18, both))
	if rules.ListsInternalTopics {
		list = append(list, of(systopic.Half, 1, both), of(systopic.Op, 1, both), of(systopic.Timer, 1, both),
			of(systopic.RevivePrefix+o.Cluster, 8, both), of(systopic.MemberPrefix+o.Name, 1, permInherit))
	}
	if o.TraceTopic {
		list = append(list, of(o.TraceTopicName, 1, both))
	}
	return append(list, of(o.Cluster+"_REPLY_TOPIC", 1, both))
}

// addSystemTopics adds the topics that every broker has. It removes TBW102 if automatic creation is off.
func (t *topics) addSystemTopics(o *Options, rules *dialect.Dialect) error {
	_, err := t.createAll(systemTopics(o, rules))
	if unlessDiskFull(err) == nil && o.NoAutoTopics {
		_, err = t.remove(systopic.AutoCreate)
	}
	return err
}

// hiddenFromClients reports whether no client may read a topic or set offsets in it, even if the table lists it.
func hiddenFromClients(name string) bool {
	return systopic.Added(name)
}

func (t *topics) get(name string) (topic, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	c, ok := t.entries.Get(name)
	if !ok || hiddenFromClients(name) {
		return topic{}, false
	}
	view := viewOf(c)
	view.unsaved = t.unsaved[name]
	return view, true
}

func viewOf(c *config.Topic) topic {
	return topic{readQueues: c.ReadQueues, writeQueues: c.WriteQueues, perm: c.Perm, sysFlag: c.SysFlag, order: c.Order, compacted: compactlog.IsCompacted(c)}
}

// ensure returns a topic, and reports whether it had to create it.
func (t *topics) ensure(name string, queues, perm int32) (found topic, made bool, err error) {
	if found, ok := t.get(name); ok && !found.unsaved {
		return found, false, nil
	}
	c := config.NewTopic(strings.Clone(name)) // do not retain the request header
	c.ReadQueues, c.WriteQueues, c.Perm = queues, queues, perm
	return t.add(c)
}

// plainTopic returns a readable and writable topic.
func plainTopic(name string, queues int32) *config.Topic {
	c := config.NewTopic(name)
	c.ReadQueues, c.WriteQueues, c.Perm = queues, queues, permRead|permWrite
	return c
}

// createAll creates the missing topics and reports whether there were any.
func (t *topics) createAll(list []*config.Topic) (bool, error) {
	if !slices.ContainsFunc(list, func(c *config.Topic) bool { return t.lacks(c.Name) }) {
		return false, nil // every heartbeat comes here, and waiting for the write lock would hold up sends
	}
	return t.update(func() (changed bool) {
		for _, c := range list {
			changed = t.addMissing(c.Name, c) || changed
		}
		return changed
	})
}

// inherit creates a topic from a template topic. It returns the zero topic if the template does not allow that.
func (t *topics) inherit(name, from string, queues int32) (found topic, made bool, err error) {
	parent, ok := t.get(from)
	if !ok || parent.perm&permInherit == 0 || from == name {
		return topic{}, false, nil
	}
	c := config.NewTopic(strings.Clone(name))
	n := max(min(queues, parent.writeQueues), 0)
	c.ReadQueues, c.WriteQueues, c.Perm, c.SysFlag = n, n, parent.perm&^permInherit, parent.sysFlag
	return t.add(c)
}

// add creates a topic for a message, unless it exists, and saves it.
func (t *topics) add(c *config.Topic) (found topic, made bool, err error) {
	made, err = t.update(func() bool {
		t.unsaved[c.Name] = true
		return t.addMissing(c.Name, c)
	})
	if err == nil {
		err = t.confirm(c.Name)
	}
	if err != nil {
		err = fmt.Errorf("topic %s: %w", c.Name, err)
	}
	found, _ = t.get(c.Name)
	return found, made, err
}

// confirm saves a new topic. No message may go to it before that, because it would have no route after a crash.
func (t *topics) confirm(name string) error {
	if err := t.saveEdits(); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.unsaved, name)
	return nil
}

// set applies the changes of an administrator. An existing entry keeps the fields that this broker does not know.
// The caller holds mu.
func (t *topics) set(list []route.TopicConfig) (changed bool) {
	for _, c := range list {
		t.addMissing(c.Name, config.NewTopic(c.Name))
		e, _ := t.entries.Get(c.Name)
		e.ReadQueues, e.WriteQueues, e.Perm, e.SysFlag, e.Order = c.ReadQueueNums, c.WriteQueueNums, c.Perm, c.SysFlag, c.Order
		if e.FilterType = "SINGLE_TAG"; c.FilterType == "MULTI_TAG" {
			e.FilterType = "MULTI_TAG"
		}
		attributeChanges(c.Attributes).applyTo(&e.Attributes)
	}
	return true
}

// wireTopic converts a topic to its form in requests and responses.
func wireTopic(name string, c *config.Topic, perm int32) route.TopicConfig {
	t := route.TopicConfig{
		Name: name, ReadQueueNums: c.ReadQueues, WriteQueueNums: c.WriteQueues, Perm: perm, SysFlag: c.SysFlag,
		FilterType: c.FilterType, Order: c.Order,
	}
	if c.Attributes.Len() > 0 {
		t.Attributes = maps.Collect(c.Attributes.All())
	}
	return t
}

// touch advances the version, so that name servers read the topics again.
func (t *topics) touch() error {
	_, err := t.update(func() bool { return true })
	return err
}

// setOrder marks exactly the given topics as ordered.
func (t *topics) setOrder(ordered map[string]string) error {
	_, err := t.update(func() (changed bool) {
		for name, c := range t.entries.All() {
			if _, want := ordered[name]; want != c.Order {
				c.Order, changed = want, true
			}
		}
		return changed
	})
	return err
}

// registration returns the topics to register. It always lists all of them, so that no change is lost.
func (t *topics) registration(permission int32, rules *dialect.Dialect) *route.Registration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v := t.header.Version
	g := &route.Registration{DataVersion: route.DataVersion{Counter: v.Counter, Timestamp: v.Timestamp, StateVersion: v.StateVersion}}
	for name, c := range t.entries.All() {
		perm := c.Perm
		if permission != permRead|permWrite {
			if perm = permission; rules.ReportsAsV5 {
				perm = c.Perm & permission
			}
		}
		g.Topics = append(g.Topics, wireTopic(name, c, perm))
	}
	return g
}

// ensureTopic creates and registers a missing topic that the broker needs.
func (b *Broker) ensureTopic(name string, queues int32) (topic, error) {
	t, made, err := b.topics.ensure(name, queues, permRead|permWrite)
	if made {
		b.opts.Logger.Info("topic created", "topic", name, "queues", queues)
		b.registrar.changed()
	}
	return t, err
}

// clientDefaultQueues is the number of queues that clients request for a new topic.
const clientDefaultQueues = 4

// adoptTopics creates topics for the queues of a store that has no topic table, such as one made by an import.
func (b *Broker) adoptTopics(ctx context.Context) error {
	if b.topics.count() > 0 && !systopic.PartialTable(b.topics.entries.Get) {
		return nil
	}
	queues := map[string]int32{}
	for q, err := range b.store.Queues(ctx) {
		if unlessDiskFull(err) != nil {
			return err
		}
		if message.ValidTopic(q.Topic) && q.QueueID < maxQueues && !b.isSystemTopic(q.Topic) && !strings.HasPrefix(q.Topic, systopic.LightQueuePrefix) {
			queues[q.Topic] = max(queues[q.Topic], q.QueueID+1)
		}
	}
	var list []*config.Topic
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		if !holdsForwarded(name) {
			queues[name] = max(queues[name], min(clientDefaultQueues, b.opts.DefaultTopicQueues))
		}
		list = append(list, plainTopic(name, queues[name]))
	}
	created, err := b.topics.createAll(list)
	if created {
		b.opts.Logger.Warn("the store had no topic settings: created readable and writable topics for its queues", "topics", len(list))
	}
	return unlessDiskFull(err)
}
