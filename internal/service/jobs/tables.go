package jobs

import (
	"cmp"
	"errors"
	"os"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// pointNames are what RocketMQ must find in a check point to honour it.
type pointNames struct{ reviveTopic, broker string }

// checkTakeover refuses a group whose state cannot be read.
func (s *Service) checkTakeover(c Config) (err error) {
	if files, _ := s.FS.ReadDir(layout.PopDatabase); len(files) > 0 {
		return errors.New("RocketMQ keeps this store's POP state in kvStore (RocksDB, popConsumerKVServiceEnable), which is not supported: " +
			"let RocketMQ's consumers finish the popped messages, then remove that folder")
	}
	if c.Ordered {
		_, err = pops.LoadOrders(s.FS)
	}
	return err
}

// readSetup returns the names for a queue's check points, and warns of a doubtful setup. A broker lists a topic for each of
// its names.
func (s *Service) readSetup(q *Queue, used pointNames) pointNames {
	var topics config.Topics
	_, err := config.Load[mappedfile.File](s.FS, &topics)
	s.complain(err)
	find := func(prefix, used string) string {
		found := ""
		for topic := range topics.Table.All() {
			if name, ok := strings.CutPrefix(topic, prefix); ok && (found == "" || name == used) {
				found = name
			}
		}
		return cmp.Or(found, used)
	}
	k := q.key
	if t, ok := topics.Table.Get(k.Topic); ok && !q.config.Ordered {
		if kind, _ := t.Attributes.Get("message.type"); kind == "FIFO" {
			s.logger.Warn("the topic is FIFO, but the work queue is not Ordered, so its jobs have no order", "topic", k.Topic, "group", k.Name)
		}
	}
	s.warnOfClash(k)
	host, _ := os.Hostname() // RocketMQ has the same defaults
	cluster := cmp.Or(q.config.Cluster, find(names.RevivePrefix, strings.TrimPrefix(used.reviveTopic, names.RevivePrefix)), "DefaultCluster")
	return pointNames{names.RevivePrefix + cluster, cmp.Or(q.config.Broker, find(names.MemberPrefix, used.broker), host, "DEFAULT_BROKER")}
}

// warnOfClash looks for another group and topic that are spelled alike when they are joined.
func (s *Service) warnOfClash(k pops.Key) {
	joined := k.Name + "_" + k.Topic
	for i := range joined {
		other := pops.Key{Topic: joined[i+1:], Name: joined[:i]}
		if joined[i] == '_' && other != k && (s.queueOf(other) != nil || s.store.Progress().GroupOffsets(other.Topic, other.Name) != nil) {
			s.logger.Warn("two groups share a retry topic; RocketMQ would mix up their jobs", "retryTopic", k.TopicOf(pops.FromRetry), "group", k.Name, "other", other.Name)
		}
	}
}

// saveOrder tells RocketMQ which jobs block the queues of a group. The caller holds the turn.
func (s *Service) saveOrder(g *group) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	queues := map[int32]revive.Order{}
	for _, l := range g.lanes {
		if j := l.jobs[l.saved]; j != nil && j.marked && l.From == pops.FromTopic {
			id := j.attemptID
			if id == "" && !j.adopted {
				id = pops.OwnAttempt
			}
			queues[l.ID] = revive.Order{Time: j.since, AttemptID: id, Messages: []revive.Ordered{{Offset: j.offset, Deadline: j.deadline, Tries: j.tries}}}
		}
	}
	orders, err := pops.LoadOrders(s.FS)
	key := g.String()
	if len(queues)+len(orders[key]) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	for id, o := range orders[key] { // a pop of RocketMQ stays until the group has passed it
		l, n := g.byKey[pops.LaneKey{From: pops.FromTopic, ID: id}], len(o.Messages)
		if l != nil && n > 1 && o.Time > l.ResetAt && o.Messages[0].Offset <= l.saved && l.saved <= o.Messages[n-1].Offset {
			queues[id] = o
		}
	}
	if orders[key] = queues; len(queues) == 0 {
		delete(orders, key)
	}
	return s.Reserve.Do(reserve.State, func() error {
		return safefile.Replace[mappedfile.File](s.FS, revive.OrderFile, orders.AppendTo(nil), 0o640)
	})
}
