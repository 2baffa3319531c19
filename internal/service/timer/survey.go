package timer

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/timerlog"
)

// Surveyed is the result of [Service.Survey].
type Surveyed struct {
	timerindex.Reached       // zero unless a wheel was written
	Overdue            int64 // timed messages that are due, without retries
}

// Survey ends a restore. Although the service holds its timers, Survey searches the log for RocketMQ's deliveries. With wheel it
// writes the files that RocketMQ's checkpoint refers to, which an export would leave missing.
func (s *Service) Survey(ctx context.Context, wheel bool) (found Surveyed, err error) {
	err = s.updateSwept(ctx, func() error {
		reached, err := s.index.TakeOverAndInfer(s.source, s.evidence(ctx, s.store.Reader().Dispatched()))
		if err != nil {
			return err
		}
		if found.Overdue, err = s.countOverdue(); err != nil || !wheel {
			return err
		}
		found.Reached = reached
		old, err := timerlog.ReadCheckpoint(s.opts.FS)
		if err != nil {
			return err
		}
		if old.Shape, err = timerlog.ReadShape(s.opts.FS); err != nil {
			return err
		}
		return s.index.WriteWheel(ctx, s.source, s.opts.FS, old, reached.Progress, s.store.Now())
	})
	return found, errors.Join(err, s.Restore()) // no done list has what the search has ended, so no export may use this index
}

func (s *Service) countOverdue() (n int64, _ error) {
	now := s.store.Now()
	for at := range s.index.Waiting(timerindex.Messages).All() {
		r, err := state.Intact(s.source, names.TimerTopic, 0, at)
		if err != nil {
			return n, err
		}
		if r == nil {
			continue
		}
		t, valid := timerindex.Parse(r)
		isMessage := valid && !t.Recall && !names.OfGroup(t.Topic)
		if isMessage && t.Due <= now {
			n++
		}
	}
	return n, nil
}
