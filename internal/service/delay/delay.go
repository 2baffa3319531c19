// Package delay delivers messages after the delay of their level, with the records that RocketMQ writes.
//
// A message waits in the schedule topic, which has one queue for each level. When it is due, a copy goes to its real
// queue. Each pass over a level stores its copies and its progress as one change.
package delay

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const (
	idle       = 500 * time.Millisecond // longest sleep between two passes over the levels
	retryAfter = 10 * time.Second       // pause after a failure
	timeSlice  = time.Second            // longest time spent on one level while the others wait
	// maxPostponed limits the postponed runs of a level. At the limit, the level waits at the next message that fails.
	maxPostponed = 1 << 16
	// maxStaged is the size in bytes at which a pass over a level ends.
	maxStaged = 256 << 10
)

// Options configure a [Service].
type Options struct {
	// Deriver knows the delays of the levels.
	Deriver *derive.Deriver
	// Hold turns delivery off.
	Hold bool
	// Member means that the progress comes from a broker group, together with the log.
	Member bool
	// Refusal returns why the store accepts no messages at present, or nil.
	Refusal func() error
	// Ended reports whether a waiting record is a retry that its group no longer wants. It may be nil.
	Ended func(context.Context, *commitlog.Record) (bool, error)
	// History is what the opening has found.
	History delays.History
	Logger  *slog.Logger
}

// unwanted reports whether a waiting record is finished without a copy.
func (o *Options) unwanted(ctx context.Context, s service.Store, r *commitlog.Record) (bool, error) {
	if removed := s.Removed(r); removed || o.Ended == nil {
		return removed, nil
	}
	return o.Ended(ctx, r)
}

// Service is the [service.Service] of the delay levels. Between two calls, all its state is in the store's progress.
type Service struct {
	service.Passive
	store  service.Store
	opts   Options
	strays *service.Strays
	late   service.LateReview
	turn   service.Turn // held during a pass over a level
	// verified is set once the progress has been held against the log.
	verified atomic.Bool
}

// New returns the service of a store.
func New(store service.Store, o Options) *Service {
	return &Service{store: store, opts: o, strays: service.NewStrays(store), turn: service.NewTurn()}
}

// Restore forgets what is known about damaged units.
func (s *Service) Restore() error {
	s.strays.Reset()
	return nil
}

// Pause calls f between two passes.
func (s *Service) Pause(ctx context.Context, f func() error) error { return s.turn.Do(ctx, f) }

// LevelOf returns the delay level that a DELAY property asks for, capped at the highest level, or 0 for no delay.
func (s *Service) LevelOf(topic, text string) int {
	if text == "" || topic == names.ScheduleTopic {
		return 0
	}
	level, err := strconv.Atoi(text)
	if err != nil || level <= 0 {
		return 0
	}
	return min(level, len(s.opts.Deriver.Levels))
}

// Schedule returns the message that waits for m in the schedule topic. It has the real topic and queue as properties.
func (s *Service) Schedule(m *message.Message, level int) (waiting message.Message, err error) {
	e := s.store.Encoder()
	waiting = *e.WithoutTransaction(m)
	waiting.Properties, err = e.WithProperties(m.Properties, message.PropertyDelay, strconv.Itoa(level),
		message.PropertyRealTopic, m.Topic, message.PropertyRealQueueID, strconv.Itoa(int(m.QueueID)))
	if err == nil {
		err = e.CheckDeliverable(&waiting, 0)
	}
	waiting.Topic, waiting.QueueID = names.ScheduleTopic, int32(level-1)
	return waiting, err
}

// Lead delivers messages and saves the progress until ctx ends.
func (s *Service) Lead(ctx context.Context) {
	if s.opts.Hold {
		return
	}
	levels := s.resumeLevels()
	saved, failing := time.Now(), false
	pause := int64(0) // no delivery before this time, ms
	for next := idle; wait.For(ctx, max(next, time.Millisecond)); {
		next = idle
		if isOver(pause, s.store.Now()) {
			var err error
			if next, err = s.deliverDue(ctx, levels); err != nil && ctx.Err() == nil {
				pause = s.store.Now() + retryAfter.Milliseconds()
				if !failing && !errors.Is(err, mappedfile.ErrClosed) {
					s.opts.Logger.Error("cannot deliver delayed messages; will retry", "err", err)
				}
			} else if failing {
				s.opts.Logger.Info("delivery of delayed messages resumed")
			}
			failing = err != nil
		}
		if now := time.Now(); now.Sub(saved) >= progress.SaveEvery {
			saved = now
			if err := s.store.SaveProgress(); err != nil {
				s.opts.Logger.Error("consumer and delay offsets not saved; will retry", "err", err)
			}
		}
	}
}

// isOver reports whether a pause until a time in ms has ended. A clock that is set back does not prolong it.
func isOver(until, now int64) bool { return now >= until || until-now > retryAfter.Milliseconds() }

// deliverDue makes one pass over the levels and returns the time until the next message is due.
// Here and in level, an error means that the store accepts no messages at present.
func (s *Service) deliverDue(ctx context.Context, levels []*level) (time.Duration, error) {
	reviewed, err := s.late.Finish(s.store, func(from int64) error {
		err := s.review(ctx, from)
		if err == nil {
			_, err = s.Verify(ctx)
		}
		s.LowerProgress() // only now do the queues show their ends
		for _, l := range levels {
			l.resume()
		}
		return err
	})
	if !reviewed {
		return idle, err
	}
	var full error
	next := idle
	for _, l := range levels {
		err := s.turn.Do(ctx, func() error {
			rest, err := l.deliver(ctx)
			next = min(next, rest)
			return err
		})
		if errors.Is(err, syscall.ENOSPC) { // a later level may hold the oldest segment, which has its own share of the reserve
			full = err
		} else if err != nil {
			return idle, err
		}
	}
	if full != nil {
		return idle, full
	}
	return next, nil
}

// lastLevel returns the highest level that is configured or still has a queue.
func (s *Service) lastLevel() int {
	last := len(s.opts.Deriver.Levels)
	for q := range s.store.Reader().Queues(names.ScheduleTopic) {
		if q.ID() < derive.MaxLevels {
			last = max(last, int(q.ID())+1)
		}
	}
	return last
}

func (s *Service) resumeLevels() []*level {
	levels := make([]*level, s.lastLevel())
	for i := range levels {
		levels[i] = &level{store: s.store, opts: &s.opts, strays: s.strays, number: i + 1}
		levels[i].resume()
	}
	return levels
}

// LowerProgress resets progress that is past the end of its queue, for example after the log lost messages.
// Otherwise delivery would skip new messages until the queue reached that offset.
func (s *Service) LowerProgress() {
	cut.Lower(s.store.Progress(), func(group string, q names.Queue, at int64) int64 {
		if group != "" {
			return at
		}
		_, end := s.store.Reader().QueueBounds(q.Topic, q.ID)
		if at > end {
			s.opts.Logger.Warn("delay progress was past the end of its queue", "level", q.ID+1, "offset", at, "end", end)
		}
		return end
	})
}

// Review finishes the messages whose deliveries the progress lacks.
func (s *Service) Review(ctx context.Context, from int64) error {
	s.late.Begin(s.store, from)
	return s.review(ctx, from)
}

func (s *Service) review(ctx context.Context, from int64) error {
	rd, tables := s.store.Reader(), s.store.Progress()
	_, end := rd.Bounds()
	if from >= end {
		return nil
	}
	src, oldest := rd.Source(), end
	defer src.Release()
	for q := range rd.Queues(names.ScheduleTopic) {
		first, next := rd.BoundsOf(q)
		if at := rd.SkipGap(q, max(first, tables.Delay(int(q.ID())+1).Offset)); at < next {
			if r, _ := src.Record(q.Topic(), q.ID(), at); r != nil {
				oldest = min(oldest, r.PhysicalOffset)
			} else {
				oldest = from
			}
		}
	}
	changed, err := delays.CatchUp(src, s.store.Log().Walk(ctx), max(from, oldest), end, tables)
	if changed {
		tables.MarkUnsaved()
		return tables.Delivering(from, func() error { return err })
	}
	return err
}

// Settled returns the physical offset before which the saved progress has all deliveries.
func (s *Service) Settled() int64 { return min(s.late.Settled(), s.store.Progress().Settled()) }
