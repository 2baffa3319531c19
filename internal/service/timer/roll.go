package timer

import (
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Pending counts the waiting timers. Unless the service holds them, they count as movable too; see [Service.Move].
func (s *Service) Pending(service.Deletion) (service.Pending, error) {
	if s.unused() {
		return func(int64, int64, *service.Counts) error { return nil }, nil
	}
	var waiting timerindex.Set
	delivered := int64(0) // ms
	err := s.updateSwept(context.Background(), func() error {
		waiting = s.index.Waiting(timerindex.Any)
		if s.lacksProgress() {
			delivered = s.store.Now()
		}
		return nil
	})
	return func(from, to int64, n *service.Counts) error {
		timers, err := s.within(waiting, from, to)
		src := s.store.Reader().Source()
		defer src.Release()
		for at := range timers {
			if !s.opts.Hold {
				n.Movable++
			} else if !isPending(src, at, delivered) {
				continue
			}
			n.Delayed++
		}
		return err
	}, err
}

// rollCost estimates the bytes that a moved timer adds to the log besides its record.
const rollCost = 16

// Weigh estimates the copies of the waiting timers before a physical offset.
func (s *Service) Weigh(before int64) (w service.Weight) {
	if s.opts.Hold || s.unused() {
		return w
	}
	var waiting timerindex.Set
	_ = s.updateSwept(context.Background(), func() error { // Pending reports a failure
		waiting = s.index.Waiting(timerindex.Any)
		return nil
	})
	timers, _ := s.within(waiting, 0, before)
	q := s.store.Reader().Queue(names.TimerTopic, 0)
	for at := range timers {
		u, _ := q.Peek(at)
		w.Others += int64(u.Size) + rollCost
	}
	return w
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

// within returns those of some timers that lie between two physical offsets.
func (s *Service) within(timers timerindex.Set, from, to int64) (iter.Seq[int64], error) {
	q := s.store.Reader().Queue(names.TimerTopic, 0)
	first, err1 := q.MinFor(from)
	end, err2 := q.MinFor(to)
	return timers.Within(first, end), errors.Join(err1, err2)
}

// Move writes the waiting timers before d.Before again at the end of the log, and syncs the log.
func (s *Service) Move(ctx context.Context, d service.Deletion) error {
	if start, _ := s.store.Reader().Bounds(); d.Before <= start || s.opts.Hold || s.unused() {
		return nil
	}
	var timers iter.Seq[int64]
	err := s.update(ctx, func() (err error) {
		if err = s.settle(ctx); err == nil {
			timers, err = s.within(s.index.Waiting(timerindex.Any), 0, d.Before)
		}
		return err
	})
	if err != nil {
		return err
	}
	next, stop := iter.Pull(timers)
	defer stop()
	at, more := next()
	fill := func(p *pass) error {
		for ; more; at, more = next() {
			if added, err := p.roll(at); !added || err != nil {
				return err
			}
		}
		return nil
	}
	for more && err == nil { // delivery goes on between two passes
		err = s.updateToMove(ctx, func() error {
			defer func() { s.rolled = s.written }()
			return s.runPass(ctx, fill)
		})
	}
	if err == nil { // a recall may have come just before its target was rolled
		err = s.updateToMove(ctx, func() error {
			if err := s.settle(ctx); err != nil {
				return err
			}
			return s.listEnded(ctx)
		})
	}
	return errors.Join(err, s.opts.Sync()) // what was rolled before a failure must be durable too
}

// updateToMove is update for passes that retention waits for.
func (s *Service) updateToMove(ctx context.Context, f func() error) error {
	return s.update(ctx, func() error {
		s.pass.moving = true
		defer func() { s.pass.moving = false }()
		return f()
	})
}

// roll adds a new record for a timer that still waits. It returns false if the pass is full.
func (p *pass) roll(at int64) (bool, error) {
	if !p.index.Waits(at) {
		return true, nil
	}
	r, err := p.source.Record(names.TimerTopic, 0, at)
	switch {
	case reader.IsLost(err):
		p.opts.Logger.Error("a damaged timed message is deleted with its segment", "err", err)
		return true, nil
	case r == nil:
		return true, err
	case !p.fits(r):
		return false, nil
	case p.store.Removed(r):
		p.end(at)
		return true, nil
	}
	t, _ := timerindex.Parse(r)
	p.properties.copyOf(r.Properties, timerindex.PropertyRolls)
	plain := len(p.properties)
	p.properties.addNumbers(timerindex.PropertyRolls, t.Rolls+1)
	p.properties.addNumbers(timerindex.PropertyOrigin, t.FirstRecord(r), t.Due)
	return true, p.replaceByCopy(at, r, names.TimerTopic, 0, plain)
}
