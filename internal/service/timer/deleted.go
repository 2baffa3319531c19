package timer

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/internal/state/timerindex"
)

// Pause calls f between two passes.
func (s *Service) Pause(ctx context.Context, f func() error) error { return s.turn.Do(ctx, f) }

// updateSwept is update for a caller that counts or lists the timers. A pass tests each of its timers instead.
func (s *Service) updateSwept(ctx context.Context, f func() error) error {
	if err := s.dropDeleted(ctx); err != nil {
		return err
	}
	return s.update(ctx, f)
}

// sweepStep is how many timers dropDeleted reads before delivery gets a turn.
const sweepStep = 4096

// dropDeleted ends the timers of deleted topics.
func (s *Service) dropDeleted(ctx context.Context) (err error) {
	last := min(s.store.LastDeletion(), s.store.Reader().Dispatched())
	if start, _ := s.store.Reader().Bounds(); last == 0 || last < start {
		return nil
	}
	var waiting timerindex.Set
	var index *timerindex.Index
	for from, done := int64(0), false; !done && err == nil; {
		err = s.update(ctx, func() error {
			if done = s.swept >= last; done {
				return nil
			}
			if index != s.index {
				index, waiting, from = s.index, s.index.Waiting(timerindex.Messages), 0
			}
			more := false
			step := func(yield func(int64) bool) {
				left := sweepStep
				for from = range waiting.Within(from, math.MaxInt64) {
					if more = left == 0; more || !yield(from) {
						return
					}
					left--
				}
			}
			ended, err := s.index.EndRemoved(ctx, s.source, step, s.store.Removed)
			if len(ended) > 0 {
				s.dropped, s.exported = append(s.dropped, ended...), exportMark{}
			}
			if !more && err == nil {
				s.swept = last
			}
			return err
		})
	}
	return err
}
