package core

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// prepareTables adds the topics and groups that a broker starts with. On a full disk, they are saved later.
func (c *Topics) prepareTables(ctx context.Context) error {
	c.topics.Attach(c.store)
	c.groups.Attach(c.store)
	c.modes.Attach(c.store)
	c.creators.Attach(c.store)
	if c.follows() {
		return c.refreshTables()
	}
	c.applyQuota()
	if err := c.restorePolicies(); err != nil {
		return err
	}
	if err := c.finishDeletions(ctx); err != nil {
		return err
	}
	if err := c.adoptTopics(ctx); err != nil {
		return err
	}
	c.topics.Shared, c.groups.Shared = c.term != nil, c.term != nil
	// All steps must run: on a full disk the saves fail, but the broker still needs both tables in memory.
	err := errors.Join(c.addSystemTopics(), c.groups.Create(share.Owner{}, names.SystemGroups()), c.topics.Save(), c.groups.Save())
	if errors.Is(err, rocketstore.ErrDiskFull) {
		c.log.Warn("the disk is full: topics and groups are saved when there is room", "err", err)
		return nil
	}
	return err
}

// applyQuota limits the topics and groups that clients create.
func (c *Topics) applyQuota() {
	system := len(systemTopics(c.settings(), c.dialect))
	meta.SetQuota(c.topics, c.groups, c.creators, func() meta.Quota {
		return meta.Quota{Topics: c.settings().MaxTopics, Groups: c.settings().MaxGroups, SystemTopics: system}
	})
	for _, o := range c.parts().ConsumerOffsets() {
		_ = c.groups.CountUnlisted(share.Owner{}, o.Group, true) // such a group is never refused
	}
	c.creators.Prune(c.topics, c.groups)
}

// clientDefaultQueues is the number of queues that clients request for a new topic.
const clientDefaultQueues = 4

// adoptTopics lists all queues of a store whose topics no broker has listed, such as one made by an import or by a program.
func (c *Topics) adoptTopics(ctx context.Context) error {
	if c.topics.Complete() {
		return nil
	}
	queues := map[string]int32{}
	for q, err := range c.store.Queues(ctx) {
		if meta.UnlessDiskFull(err) != nil {
			return err
		}
		if message.ValidTopic(q.Topic) && q.QueueID < meta.MaxQueues && !c.isSystemTopic(q.Topic) && !strings.HasPrefix(q.Topic, names.LightQueuePrefix) {
			queues[q.Topic] = max(queues[q.Topic], q.QueueID+1)
		}
	}
	if err := c.topics.Widen(queues); meta.UnlessDiskFull(err) != nil {
		return err
	}
	var list []*config.Topic
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		if !origin.Derived(name) {
			queues[name] = max(queues[name], min(clientDefaultQueues, c.settings().DefaultTopicQueues))
		}
		list = append(list, meta.PlainTopic(name, queues[name]))
	}
	created, err := c.topics.CreateAll(list)
	if created {
		c.log.Warn("the store had no topic settings: created readable and writable topics for its queues", "topics", len(list))
	}
	return meta.UnlessDiskFull(err)
}

// systemTopics returns the topics that a broker creates at startup.
func systemTopics(o *Settings, rules *dialect.Dialect) []*config.Topic {
	of := func(name string, queues, perm int32) *config.Topic {
		t := meta.PlainTopic(name, queues)
		t.Perm = perm
		return t
	}
	usable := func(no bool) int32 {
		if no {
			return config.PermInherit
		}
		return config.PermInherit | config.PermRead | config.PermWrite
	}
	const both = config.PermRead | config.PermWrite
	list := []*config.Topic{of(names.SelfTestTopic, 1, both)}
	if !o.NoAutoTopics {
		list = append(list, of(names.AutoCreateTopic, o.DefaultTopicQueues, config.PermInherit|both))
	}
	list = append(list, of(names.BenchmarkTopic, 1024, both), of(o.Cluster, 16, usable(o.NoClusterTopic)), of(o.Name, 1, usable(o.NoBrokerTopic)),
		of(names.OffsetMovedTopic, 1, both))
	if rules.HasStateTable { // 3.1 has none of the remaining topics
		return list
	}
	list = append(list, of(names.ScheduleTopic, 18, both))
	if rules.ListsInternalTopics {
		list = append(list, of(names.HalfTopic, 1, both), of(names.OpTopic, 1, both), of(names.TimerTopic, 1, both),
			of(names.RevivePrefix+o.Cluster, 8, both), of(names.MemberPrefix+o.Name, 1, config.PermInherit))
	}
	if o.TraceTopic {
		list = append(list, of(o.TraceTopicName, 1, both))
	}
	return append(list, of(o.Cluster+replySuffix, 1, both))
}

// addSystemTopics adds the topics that every broker has. It removes TBW102 if automatic creation is off.
func (c *state) addSystemTopics() error {
	o := c.settings()
	_, err := c.topics.CreateAll(systemTopics(o, c.dialect))
	if meta.UnlessDiskFull(err) == nil && o.NoAutoTopics {
		err = c.topics.Remove(names.AutoCreateTopic)
	}
	return err
}

// isSystemTopic reports whether a topic is reserved. Administrators cannot create or delete reserved topics.
func (c *Topics) isSystemTopic(name string) bool {
	created := slices.ContainsFunc(systemTopics(c.settings(), c.dialect), func(t *config.Topic) bool { return t.Name == name })
	return created || name == c.settings().TraceTopicName || name != names.TraceTopic && names.IsSystem(name)
}
