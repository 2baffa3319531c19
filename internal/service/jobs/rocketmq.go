package jobs

import (
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// checkOrderFile refuses a group that is ordered by queue if RocketMQ's ordered pops cannot be read.
func (s *Service) checkOrderFile(o board.Order) (err error) {
	if o.IsByQueue() {
		_, err = s.orders.Get()
	}
	return err
}

// readSetup returns the names for a queue's check points, and warns of a doubtful setup.
func (s *Service) readSetup(q *Queue) listing.PointNames {
	kind, err := s.Tables.TypeOf(q.key.Topic)
	s.Complain(err)
	k := q.key
	if kind == listing.FifoType && q.Order() == board.Unordered && !q.remembers() {
		s.Logger.Warn("the topic is FIFO, but the group consumes it without an order", "topic", k.Topic, "group", k.Name)
	}
	s.warnOfClash(q.key)
	return s.Tables.ChooseNames(q.config.Cluster, q.config.Broker, s.newest.Load())
}

// warnOfClash looks for another group and topic that are spelled alike when they are joined.
func (s *Service) warnOfClash(k pops.Key) {
	joined := k.Name + "_" + k.Topic
	for i := range joined {
		other := pops.Key{Topic: joined[i+1:], Name: joined[:i]}
		if joined[i] != '_' || other == k {
			continue
		}
		if s.QueueOf(other) != nil || s.Store.Progress().GroupOffsets(other.Topic, other.Name) != nil {
			s.Logger.Warn("two groups share a retry topic; RocketMQ would mix up their jobs", "retryTopic", k.TopicOf(pops.FromRetry), "group", k.Name, "other", other.Name)
		}
	}
}

// saveOrders tells RocketMQ which jobs block the queues of some groups. The caller holds the turn.
func (s *Service) saveOrders(groups []*Group) error {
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
func (g *Group) updateOrders(orders revive.Orders) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	queues := map[int32]revive.Order{}
	for _, gq := range g.Queues {
		if j := gq.Jobs[gq.Saved]; j != nil && j.HasMark() && gq.From == pops.FromTopic {
			id := j.AttemptID()
			if id == "" && j.Logged != board.Adopted {
				id = pops.OwnAttempt
			}
			queues[gq.ID] = revive.Order{Time: j.Since, AttemptID: id, Messages: []revive.Ordered{{Offset: j.Offset, Deadline: j.Deadline, Tries: j.Tries}}}
		}
	}
	key := g.String()
	if len(queues)+len(orders[key]) == 0 {
		return false
	}
	for id, o := range orders[key] { // a pop of RocketMQ stays until the group has passed it
		gq, n := g.ByKey[pops.QueueKey{From: pops.FromTopic, ID: id}], len(o.Messages)
		if gq == nil || n <= 1 {
			continue
		}
		endedByReset := o.Time <= gq.ResetAt
		groupIsWithin := o.Messages[0].Offset <= gq.Saved && gq.Saved <= o.Messages[n-1].Offset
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

// SaveForRocketMQ saves the files from which RocketMQ learns of a change of some groups, perhaps without the offsets. The log has the change
// already, so a failure is only logged. The caller holds the turn.
func (s *Service) SaveForRocketMQ(withOffsets bool, keys ...pops.Key) {
	s.Complain(s.saveOrders(s.GroupsFor(keys)))
	if withOffsets {
		s.afterwardsLogged(s.offsets.saver())
	}
}
