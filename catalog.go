package rocketstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Trim removes the oldest messages of one queue, while [Store.Truncate] removes the newest of the whole log. A message goes if its
// queue offset is less than before. Reads and queries no longer find it, and the queue's Min rises. Its jobs end, but consumer
// offsets and retry copies stay. An offset past the end of the queue returns an [*OffsetError]; one below Min changes nothing.
//
// Trim writes a record and waits for the disk, under any sync policy. After an error the messages may or may not be removed:
// call it again. The bytes stay until a segment and all older ones hold nothing live. The store then deletes it, even without
// a [Retention]. RocketMQ ignores the record, and serves the messages until then.
func (s *Store) Trim(ctx context.Context, topic string, queueID int32, before int64) error {
	err := s.remove(ctx, checkPlace(topic, queueID, before), topic, func() error {
		info, _ := s.Queue(topic, queueID)
		if s.pastEnd(info, before) {
			return cmp.Or[error](s.removals.Trim(ctx), &OffsetError{info, before}) // only a leader knows the end
		}
		return s.removals.Trim(ctx, catalog.Entry{Kind: catalog.Trim, Name: topic, QueueID: queueID, Before: before})
	})
	if err != nil {
		return fmt.Errorf("trim: %w", err)
	}
	return nil
}

// DeleteTopic removes a topic's messages as [Store.Trim] does, together with its consumer offsets, its jobs, and the timed and
// delayed messages that wait for it. The topic and its retry topics leave config/topics.json, unless that is one of [Options].Tables.
// Deleting an unknown topic is not an error.
//
// The next put makes the topic again, and its queues continue at their old offsets. So does the commit of a transaction that is
// still open. Dead letters belong to their groups and stay. A compacted topic loses its files, and is an ordinary one afterwards.
func (s *Store) DeleteTopic(ctx context.Context, topic string) error {
	write := func() error {
		// A delivery or a retry that has passed its test must not land after the deletion.
		return s.jobs.DeleteTopic(ctx, topic, func(topics []string) error {
			return s.timers.Pause(ctx, func() error {
				return s.delays.Pause(ctx, func() error { return s.removals.DeleteTopics(ctx, s.compactor.Describe, topics...) })
			})
		})
	}
	err := s.compactor.Delete(ctx, topic, func() error { return s.remove(ctx, checkPlace(topic, 0, 0), topic, write) })
	if err == nil {
		s.groups.Missed.Forget(func(k pops.Key) bool { return k.Topic == topic })
		err = s.jobs.Unlist(ctx, topic)
	}
	if err != nil {
		return fmt.Errorf("delete topic %q: %w", topic, err)
	}
	return nil
}

// remove runs a removal unless its arguments are invalid, and makes it durable. It ignores RefuseRatio, because it makes room.
func (s *Store) remove(ctx context.Context, invalid error, topic string, write func() error) error {
	if invalid != nil {
		return invalid
	}
	if names.OfStore(topic) {
		return fmt.Errorf("topic %s belongs to the store; only retention deletes from it", topic)
	}
	err := s.durably(ctx, func() error {
		s.retention.Reclaims.Store(true)
		return write()
	})
	if err != nil {
		return err
	}
	return s.tiered.SaveFloors()
}

// durably calls write once all earlier records are in their queues, and waits until the log is durable.
func (s *Store) durably(ctx context.Context, write func() error) error {
	if err := cmp.Or(s.checkWritable(), ctx.Err()); err != nil {
		return err
	}
	if s.dispatch.HoldsBack() {
		return dispatch.ErrHeldBack
	}
	if err := s.waitWritten(ctx); err != nil {
		return err
	}
	err := write()
	return cmp.Or(s.waitLogDurable(ctx), err) // a refusal may rest on a change that is not durable yet
}

// waitLogDurable waits until all finished appends are durable, under any sync policy.
func (s *Store) waitLogDurable(ctx context.Context) error {
	var end int64
	s.log.Hold(func() { end = s.log.Queue().Written() }) // with the staged bytes, and not inside a batch

	if start, _ := s.log.Bounds(); end > start {
		return s.log.WaitDurable(ctx, end-1)
	}
	return nil
}

// Value returns a copy of the value that [Batch.SetValue] has stored under a key, and whether there is one.
func (s *Store) Value(ctx context.Context, key string) (value []byte, ok bool, err error) {
	err = s.removals.View(ctx, func(t *catalog.Table) {
		if e, found := t.Value(key); found {
			value, ok = []byte(e.Value), true
		}
	})
	return value, ok, err
}

// Values returns copies of the values whose keys begin with prefix, by their whole keys. It never shows a part of a batch.
func (s *Store) Values(ctx context.Context, prefix string) (values map[string][]byte, err error) {
	err = s.removals.View(ctx, func(t *catalog.Table) {
		values = map[string][]byte{}
		for e := range t.Values(prefix) {
			values[e.Name] = []byte(e.Value)
		}
	})
	return values, err
}
