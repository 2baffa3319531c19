package timer

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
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
	if start, _ := s.store.Reader().Bounds(); last <= start {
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
			left := sweepStep
			for from = range waiting.Within(from, math.MaxInt64) {
				if left--; left < 0 {
					return nil
				}
				r, err := s.source.Record(names.TimerTopic, 0, from)
				if err != nil && !reader.IsGone(err) {
					return err
				}
				if r != nil && s.index.Waits(from) && s.store.Removed(r) {
					s.index.End(from)
					s.dropped, s.exported = append(s.dropped, from), exportMark{}
				}
			}
			s.swept = last
			return nil
		})
	}
	return err
}
