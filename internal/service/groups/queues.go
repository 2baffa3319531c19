package groups

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// shape holds how many queues of a topic a broker's clients read and write.
type shape struct{ read, write int32 }

// maxQueues keeps an edited table from filling the memory.
const maxQueues = 1 << 16

// loadShapes ignores a table that no broker has completed, and one that is damaged.
func (s *Service) loadShapes() (map[string]shape, error) {
	var topics config.Topics
	if err := s.store.SavedTable(&topics); errors.Is(err, errors.ErrUnsupported) || isDamaged(err) {
		return nil, nil
	} else if _, complete := topics.Table.Get(names.SelfTestTopic); err != nil || !complete {
		return nil, err
	}
	all := map[string]shape{}
	for name, t := range topics.Table.All() {
		all[name] = shape{t.ReadQueues, t.WriteQueues}
	}
	return all, nil
}

// ReadQueue returns the queue for a message that has waited: its own, or another if a broker's consumers no longer read that.
func (s *Service) ReadQueue(topic string, id int32) int32 {
	if id <= 0 || names.OfStore(topic) {
		return id
	}
	shapes, err := s.shapes.Get()
	if err != nil {
		s.logger.Warn("a message may arrive in a queue that nobody reads", "topic", strings.Clone(topic), "queue", id, "err", err)
	}
	t := shapes[topic]
	switch {
	case t.read <= 0 || id < t.read:
		return id
	case t.write > 0: // the others may be removed next
		return id % min(t.read, t.write)
	}
	return id % t.read
}

// Spans returns the queues that a group can read in a topic, by id: those with messages, with its offsets, or in a broker's table.
func (s *Service) Spans(k pops.Key) ([]backlog.Span, error) {
	shapes, err := s.shapes.Get()
	ids := slices.Collect(maps.Keys(s.store.Progress().GroupOffsets(k.Topic, k.Name)))
	for id := range min(shapes[k.Topic].read, maxQueues) {
		ids = append(ids, id)
	}
	for q := range s.store.Reader().Queues(k.Topic) {
		if !s.Jobs.Removals.IsDeleted(q) {
			ids = append(ids, q.ID())
		}
	}
	slices.Sort(ids)
	var spans []backlog.Span
	for _, id := range slices.Compact(ids) {
		if id >= 0 {
			spans = append(spans, s.store.Span(names.Queue{Topic: k.Topic, ID: id}))
		}
	}
	return spans, err
}
