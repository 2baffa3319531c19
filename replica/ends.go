package replica

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// copyEnds continues the queues that end later at the master than their records show.
func (l *link) copyEnds(ctx context.Context, t *tables) error {
	ends, err := l.askEnds(ctx, t)
	if len(ends) == 0 {
		if err == nil {
			l.tables.hasEnds = true
		}
		return err
	}
	state, err := l.master.state(ctx) // a queue may have got messages since the snapshot
	if err == nil {
		err = l.awaitSynced(ctx, state.end)
	}
	if err != nil {
		return err
	}
	next := derive.NextOffsets{}
	for q, end := range ends {
		if own, _ := (*rocketstore.Store)(l.store).Queue(q.Topic, q.ID); own.Max < end {
			next.Raise(q.Topic, q.ID, end)
		}
	}
	if len(next) > 0 {
		err = l.store.ContinueQueues(ctx, next, derive.ReadOffsets(&t.offsets))
	}
	l.tables.hasEnds = err == nil
	return err
}

// askEnds returns the master's ends that lie after the copy's. It asks about the queues in which a group has passed the end. Once in a
// run, it asks about all: their messages may lie before the copy's log, or a repair may have skipped the last ones.
func (l *link) askEnds(ctx context.Context, t *tables) (map[names.Queue]int64, error) {
	ends, readTo := map[names.Queue]int64{}, derive.ReadOffsets(&t.offsets)
	queues := t.queues(!l.tables.hasEnds)
	if !l.tables.hasEnds {
		queues = append(queues, l.deletedQueues()...)
		queues = append(queues, l.store.Kept().List().SortedQueues()...) // later messages than the kept ones may be gone
	}
	for _, q := range queues {
		own, _ := (*rocketstore.Store)(l.store).Queue(q.Topic, q.ID)
		if l.tables.hasEnds && readTo[q.Topic][q.ID] <= own.Max {
			continue
		}
		end, err := l.master.queueEnd(ctx, q)
		if err == nil && end > own.Max && derive.InRange(end) {
			ends[q] = end
		}
		if err == nil {
			continue
		}
		if _, broken := l.master.state(ctx); broken != nil {
			return nil, broken
		}
		if l.Logger != nil && !l.tables.hasEnds {
			l.Logger.Warn("the master does not tell where a queue ends; on the copy it may restart at 0", "topic", q.Topic, "queue", q.ID, "err", err)
		}
	}
	return ends, nil
}

// deletedQueues returns the copy's queues of deleted topics. The master lists them nowhere, but continues them at their old ends.
func (l *link) deletedQueues() (deleted []names.Queue) {
	(*rocketstore.Store)(l.store).Queue(names.CatalogTopic, 0) // waits until the received deletions have taken effect
	for q := range l.store.Queues().All() {
		if l.store.Removals().IsDeleted(q) {
			deleted = append(deleted, names.Queue{Topic: q.Topic(), ID: q.ID()})
		}
	}
	l.store.Queues().VisitShelved(func(topic string, id int32, _ int64) { deleted = append(deleted, names.Queue{Topic: topic, ID: id}) })
	return deleted
}

// maxQueuesOfTopic limits the requests for a topic with an absurd number of queues.
const maxQueuesOfTopic = 1 << 12

// queues returns the queues that have progress, sorted. withUnread adds the other queues of the topics.
func (t *tables) queues(withUnread bool) []names.Queue {
	all := map[names.Queue]bool{}
	for name, topic := range t.topics.Table.All() {
		for id := int32(0); withUnread && id < min(max(topic.ReadQueues, topic.WriteQueues), maxQueuesOfTopic); id++ {
			all[names.Queue{Topic: name, ID: id}] = true
		}
	}
	for key, offsets := range t.offsets.Table.All() {
		topic, _ := config.SplitKey(key)
		for id := range offsets.All() {
			all[names.Queue{Topic: topic, ID: id}] = true
		}
	}
	for level := range t.delays.Table.All() {
		all[names.Queue{Topic: names.ScheduleTopic, ID: level - 1}] = true
	}
	if withUnread && t.state.skipped > 0 { // no table lists it, and only its end shows that the last check points are gone
		all[names.Queue{Topic: names.TimerTopic}] = true
	}
	maps.DeleteFunc(all, func(q names.Queue, _ bool) bool { return consumequeue.CheckName(q.Topic, q.ID) != nil })
	return slices.SortedFunc(maps.Keys(all), names.Queue.Compare)
}
