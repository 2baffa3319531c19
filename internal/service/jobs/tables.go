package jobs

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// pointNames are what RocketMQ must find in a check point to honour it.
type pointNames struct{ reviveTopic, broker string }

// checkTakeover refuses a group whose state cannot be read.
func (s *Service) checkTakeover(o Order) (err error) {
	if err = pops.CheckTakeover(s.FS); err == nil && o.IsByQueue() {
		_, err = s.orders.Get()
	}
	return err
}

func (s *Service) checkOrders() (struct{}, error) {
	_, err := pops.LoadOrders(s.FS)
	return struct{}{}, err
}

// ReloadTables makes the service forget what it knows of the tables of topics and groups. It never waits.
func (s *Service) ReloadTables() {
	s.setup.Outdate()
	s.ReloadGroups()
}

// ReloadGroups is ReloadTables after a change of only the groups.
func (s *Service) ReloadGroups() {
	s.entries.Outdate()
	s.listedGroups.Outdate()
}

// setup is what the table of topics says about all work queues. A broker lists a topic for each of its names.
type setup struct {
	clusters, brokers []string
	types             map[string]string // message.type by topic
}

func (s *Service) loadSetup() (setup, error) {
	var topics config.Topics
	err := s.readTable(&topics)
	found := setup{types: map[string]string{}}
	for topic, t := range topics.Table.All() {
		if name, ok := strings.CutPrefix(topic, names.RevivePrefix); ok {
			found.clusters = append(found.clusters, name)
		} else if name, ok := strings.CutPrefix(topic, names.MemberPrefix); ok {
			found.brokers = append(found.brokers, name)
		} else if kind, ok := t.Attributes.Get("message.type"); ok {
			found.types[topic] = kind
		}
	}
	return found, err
}

// listedGroups is what the table of groups says about work queues.
type listedGroups struct {
	count   int
	special map[string]*config.Group // the attributes and the retries of the groups that differ from a new one
}

func (s *Service) loadGroups() (listedGroups, error) {
	var groups config.SubscriptionGroups
	if err := s.readTable(&groups); err != nil {
		return listedGroups{}, err
	}
	listed, plain := listedGroups{groups.Table.Len(), map[string]*config.Group{}}, config.NewGroup("")
	for name, g := range groups.Table.All() {
		if g.Attributes.Len() > 0 || g.RetryMaxTimes != plain.RetryMaxTimes {
			listed.special[name] = &config.Group{Attributes: g.Attributes, RetryMaxTimes: g.RetryMaxTimes}
		}
	}
	return listed, nil
}

// readTable loads a table, from its file if the program keeps it in memory.
func (s *Service) readTable(t config.Table) error {
	err := s.Files.LoadTable(t)
	if errors.Is(err, errors.ErrUnsupported) {
		err = ownFiles{s.FS}.LoadTable(t)
	}
	return err
}

// readSetup returns the names for a queue's check points, and warns of a doubtful setup.
func (s *Service) readSetup(q *Queue) pointNames {
	found, err := s.setup.Get()
	s.complain(err)
	if k := q.key; found.types[k.Topic] == fifoType && q.Order() == Unordered && !q.remembers() {
		s.logger.Warn("the topic is FIFO, but the group consumes it without an order", "topic", k.Topic, "group", k.Name)
	}
	s.warnOfClash(q.key)
	return s.chooseNames(q.config)
}

// chooseNames returns the configured names for check points, or else those that the store has used.
func (s *Service) chooseNames(c Config) pointNames {
	found, _ := s.setup.Get() // readSetup logs a failure
	choose := func(listed []string, used string) string {
		if len(listed) == 0 || slices.Contains(listed, used) {
			return used
		}
		return listed[0]
	}
	used := cmp.Or(s.newest.Load(), new(pops.Point))
	host, _ := os.Hostname() // RocketMQ has the same defaults
	cluster := cmp.Or(c.Cluster, choose(found.clusters, strings.TrimPrefix(used.Place.Topic, names.RevivePrefix)), "DefaultCluster")
	return pointNames{names.RevivePrefix + cluster, cmp.Or(c.Broker, choose(found.brokers, used.Broker), host, "DEFAULT_BROKER")}
}

// warnOfClash looks for another group and topic that are spelled alike when they are joined.
func (s *Service) warnOfClash(k pops.Key) {
	joined := k.Name + "_" + k.Topic
	for i := range joined {
		other := pops.Key{Topic: joined[i+1:], Name: joined[:i]}
		if joined[i] != '_' || other == k {
			continue
		}
		if s.queueOf(other) != nil || s.store.Progress().GroupOffsets(other.Topic, other.Name) != nil {
			s.logger.Warn("two groups share a retry topic; RocketMQ would mix up their jobs", "retryTopic", k.TopicOf(pops.FromRetry), "group", k.Name, "other", other.Name)
		}
	}
}

// saveOrders tells RocketMQ which jobs block the queues of some groups. The caller holds the turn.
func (s *Service) saveOrders(groups []*group) error {
	orders, err := pops.LoadOrders(s.FS)
	changed := false
	for _, g := range groups {
		changed = g.updateOrders(orders) || changed
	}
	if !changed {
		return nil
	}
	if err != nil {
		return err
	}
	return s.Reserve.Do(reserve.State, func() error {
		return safefile.Replace[mappedfile.File](s.FS, revive.OrderFile, orders.AppendTo(nil), 0o640)
	})
}

// updateOrders replaces the group's entry, and reports whether it has or had one.
func (g *group) updateOrders(orders revive.Orders) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	queues := map[int32]revive.Order{}
	for _, gq := range g.groupQueues {
		if j := gq.jobs[gq.saved]; j != nil && j.hasMark() && gq.From == pops.FromTopic {
			id := j.attemptID()
			if id == "" && j.logged != adopted {
				id = pops.OwnAttempt
			}
			queues[gq.ID] = revive.Order{Time: j.since, AttemptID: id, Messages: []revive.Ordered{{Offset: j.offset, Deadline: j.deadline, Tries: j.tries}}}
		}
	}
	key := g.String()
	if len(queues)+len(orders[key]) == 0 {
		return false
	}
	for id, o := range orders[key] { // a pop of RocketMQ stays until the group has passed it
		gq, n := g.byKey[pops.QueueKey{From: pops.FromTopic, ID: id}], len(o.Messages)
		if gq == nil || n <= 1 {
			continue
		}
		endedByReset := o.Time <= gq.ResetAt
		groupIsWithin := o.Messages[0].Offset <= gq.saved && gq.saved <= o.Messages[n-1].Offset
		if groupIsWithin && !endedByReset {
			queues[id] = o
		}
	}
	orders[key] = queues
	if len(queues) == 0 {
		delete(orders, key)
	}
	return true
}
