package assembly

import (
	"cmp"
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// DeleteTopic is rocketstore.Store.DeleteTopic.
func (s *Store) DeleteTopic(ctx context.Context, topic string) error {
	write := func() error {
		// A delivery or a retry that has passed its test must not land after the deletion.
		return s.jobs.DeleteTopic(ctx, topic, func(topics []string) error {
			return s.timers.Pause(ctx, func() error {
				return s.delays.Pause(ctx, func() error { return s.removals.DeleteTopics(ctx, s.compactor.Describe, topics...) })
			})
		})
	}
	err := s.compactor.Delete(ctx, topic, func() error { return s.Remove(ctx, CheckPlace(topic, 0, 0), topic, write) })
	if err == nil {
		s.groups.Missed.Forget(func(k pops.Key) bool { return k.Topic == topic })
		err = s.jobs.Unlist(ctx, topic)
	}
	if err != nil {
		return fmt.Errorf("delete topic %.300q: %w", topic, err)
	}
	return nil
}

// Remove runs a removal unless its arguments are invalid, and makes it durable. It ignores RefuseRatio, because it makes room.
func (s *Store) Remove(ctx context.Context, invalid error, topic string, write func() error) error {
	if invalid != nil {
		return invalid
	}
	if names.OfStore(topic) {
		return fmt.Errorf("topic %s belongs to the store; only retention deletes from it", topic)
	}
	err := s.Durably(ctx, func() error {
		s.retention.Reclaims.Store(true)
		return write()
	})
	if err != nil {
		return err
	}
	return s.tiered.SaveFloors()
}

// Durably calls write once all earlier records are in their queues, and waits until the log is durable.
func (s *Store) Durably(ctx context.Context, write func() error) error {
	if err := cmp.Or(s.CheckWritable(), ctx.Err()); err != nil {
		return err
	}
	if s.dispatch.HoldsBack() {
		return dispatch.ErrHeldBack
	}
	if err := s.WaitWritten(ctx); err != nil {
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
