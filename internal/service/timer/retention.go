package timer

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Name adds the waiting timers. It leaves those about jobs to the service of jobs, which knows the finished ones.
func (s *Service) Name(ctx context.Context, _ service.Deletion, live *service.Live) error {
	if s.unused() {
		return nil
	}
	var waiting timerindex.Set
	delivered := int64(0) // ms
	err := s.updateSwept(ctx, func() error {
		waiting = s.index.Waiting(timerindex.Messages)
		if s.opts.Hold && s.lacksProgress() {
			delivered = s.store.Now()
		}
		return nil
	})
	src, q := s.store.Reader().Source(), s.store.Reader().Queue(names.TimerTopic, 0)
	defer src.Release()
	for at := range waiting.All() {
		if delivered == 0 || isPending(src, at, delivered) {
			live.AddOne(q, at, service.Counts{Delayed: 1})
		}
	}
	return err
}

// isPending reports whether a timer can still be read, and is due after a time.
func isPending(src *reader.Source, at, after int64) bool {
	r, err := src.Record(names.TimerTopic, 0, at)
	if r == nil {
		return err != nil && !reader.IsLost(err)
	}
	t, _ := timerindex.Parse(r)
	return t.Due > after
}
