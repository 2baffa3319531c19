package rocketstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/keeper"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// Queue returns the bounds of a queue, including every earlier put. It reports false if the queue has never had a message, if it
// has had none since [Store.DeleteTopic], or if the store is closed. A deleted queue keeps its Max.
func (s *Store) Queue(topic string, queueID int32) (QueueInfo, bool) {
	info := QueueInfo{Topic: topic, QueueID: queueID}
	if _ = s.waitWritten(context.Background()); s.closed.Load() { // a stalled store has bounds too
		return info, false
	}
	q := s.queues.Lookup(topic, queueID)
	info.Min, info.Max = s.visible(q)
	return info, info.Max > 0 && !s.keeper.IsDeleted(q)
}

// waitWritten is waitReadable that includes the puts in the buffer of mappedfile.Staged.
func (s *Store) waitWritten(ctx context.Context) error {
	_, end := s.log.Bounds()
	return cmp.Or(s.reader.Unstage(end), s.waitReadable(ctx))
}

// Trim removes the messages of a queue below a queue offset. Reads and queries no longer find them, and the queue's Min rises.
// Their jobs end, but consumer offsets and retry copies stay.
// An offset past the end of the queue returns an [*OffsetError]; one below Min changes nothing.
//
// Trim writes a record and waits for the disk, under any sync policy. After an error the messages may or may not be removed:
// call it again. The bytes stay until a segment and all older ones hold nothing live. The store then deletes it, even without
// a [Retention]. RocketMQ ignores the record, and serves the messages until then.
func (s *Store) Trim(ctx context.Context, topic string, queueID int32, before int64) error {
	err := s.remove(ctx, checkPlace(topic, queueID, before), topic, func() error {
		if info, _ := s.Queue(topic, queueID); s.pastEnd(info, before) {
			return cmp.Or[error](s.keeper.Trim(ctx), &OffsetError{info, before}) // only a leader knows the end
		}
		return s.keeper.Trim(ctx, catalog.Entry{Kind: catalog.Trim, Name: topic, QueueID: queueID, Before: before})
	})
	if err != nil {
		return fmt.Errorf("trim: %w", err)
	}
	return nil
}

// DeleteTopic removes a topic's messages as [Store.Trim] does, together with its consumer offsets, its jobs, and the timed and
// delayed messages that wait for it. Deleting an unknown topic is not an error.
//
// The next put makes the topic again, and its queues continue at their old offsets. So does the commit of a transaction that is
// still open. Dead letters belong to their groups and stay.
func (s *Store) DeleteTopic(ctx context.Context, topic string) error {
	err := s.remove(ctx, checkPlace(topic, 0, 0), topic, func() error {
		// A delivery or a retry that has passed its test must not land after the deletion.
		return s.jobs.DeleteTopic(ctx, topic, func(topics []string) error {
			return s.timers.Pause(ctx, func() error {
				return s.delays.Pause(ctx, func() error { return s.keeper.DeleteTopics(ctx, topics...) })
			})
		})
	})
	if err != nil {
		return fmt.Errorf("delete topic %q: %w", topic, err)
	}
	return nil
}

// remove runs a removal unless its arguments are invalid, and makes it durable. It ignores RefuseRatio, because it makes room.
func (s *Store) remove(ctx context.Context, invalid error, topic string, write func() error) error {
	switch err := cmp.Or(invalid, s.checkWritable(), ctx.Err()); {
	case err != nil:
		return err
	case systopic.OfStore(topic):
		return fmt.Errorf("topic %s belongs to the store; only retention deletes from it", topic)
	case s.dispatch.holdsBack():
		return errHeldBack
	}
	if err := s.waitWritten(ctx); err != nil {
		return err
	}
	s.retention.reclaims.Store(true)
	if err := write(); err != nil {
		return err
	}
	if start, end := s.log.Bounds(); end > start { // a removal without effect may rest on one that is not durable yet
		return s.log.WaitDurable(ctx, end-1)
	}
	return nil
}

// Value returns a copy of the value that [Batch.SetValue] has stored under a key, and whether there is one.
func (s *Store) Value(ctx context.Context, key string) (value []byte, ok bool, err error) {
	err = s.keeper.View(ctx, func(t *catalog.Table) {
		if e, found := t.Value(key); found {
			value, ok = []byte(e.Value), true
		}
	})
	return value, ok, err
}

// Values returns copies of the values whose keys begin with prefix, by their whole keys. It never shows a part of a batch.
func (s *Store) Values(ctx context.Context, prefix string) (values map[string][]byte, err error) {
	err = s.keeper.View(ctx, func(t *catalog.Table) {
		values = map[string][]byte{}
		for e := range t.Values(prefix) {
			values[e.Name] = []byte(e.Value)
		}
	})
	return values, err
}

// keeperHook gives the embedded field an unexported name.
type keeperHook = keeper.Hook
