package compactor

import (
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
)

// listQueue enters a queue into the table before its first message. RocketMQ would not serve it otherwise.
func (s *Service) listQueue(topic string, id int32) {
	if s.opts.SharedTables || s.opts.ReadOnly || consumequeue.CheckName(topic, id) != nil {
		return
	}
	_ = s.opts.EditTopics(func(table *config.Topics) bool { // listQueues tries again, and reports a failure
		changed := s.enterAll(table)
		if t, ok := table.Table.Get(topic); ok && s.Has(topic) && t.ReadQueues <= id {
			t.ReadQueues, changed = max(id, id+1), true
			s.enter(table, topic)
		}
		return changed
	})
}

// Begins reports whether a table makes a topic compacted that already has messages.
func (s *Service) Begins(table *config.Topics) bool {
	return s.opts.Member == nil && slices.ContainsFunc(compacted.In(table), func(topic string) bool {
		for q := range s.store.Reader().Queues(topic) {
			if first, end := q.Bounds(); first < end {
				return !s.Has(topic)
			}
		}
		return false
	})
}
