package timer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/moved"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Cancel ends the timer whose first or present record is at a physical offset.
func (s *Service) Cancel(ctx context.Context, offset int64) error {
	return s.cancel(ctx, offset, change.Awaited)
}

// StartCancel is Cancel for a caller that waits for the disk itself.
func (s *Service) StartCancel(ctx context.Context, offset int64) error {
	return s.cancel(ctx, offset, change.Started)
}

func (s *Service) cancel(ctx context.Context, offset int64, promise change.Promise) error {
	if err := s.store.Reader().Unstage(offset); err != nil {
		return err
	}
	if err := s.awaitPut(ctx, offset); err != nil {
		return err
	}
	err := s.update(ctx, func() error {
		// An earlier attempt may have left its done list in the write buffer.
		if err := s.store.Reader().Unstage(s.written - 1); err != nil {
			return err
		}
		at, err := s.find(offset)
		if err != nil {
			return err
		}
		r, err := s.source.Record(names.TimerTopic, 0, at)
		expired := r == nil && err == nil
		removed := r != nil && s.store.Removed(r)
		if at < 0 || expired || removed {
			return fmt.Errorf("%w: no timer waits for offset %d; it may be delivered or cancelled", reader.ErrNotFound, offset)
		}
		if err != nil && !reader.IsGone(err) { // only a damaged timer may end unread, and so without its recall record
			return err
		}
		return s.runPass(ctx, func(p *pass) error {
			p.cancel(at, r)
			return nil
		})
	})
	if err != nil && !errors.Is(err, reader.ErrNotFound) {
		return err
	}
	// Either answer must be durable, and come from a store that still leads. An empty change shows both, and holds up no timer.
	c := s.store.Encoder().NewChange()
	defer c.Release()
	c.Whole, c.Promise = true, promise
	return cmp.Or(s.store.Apply(ctx, c), err)
}

// CancelIn adds the end of some timers to a draft, and calls commit to store it. If one of them waits no more, it changes nothing
// and reports false. The timers are given by their queue offsets.
func (s *Service) CancelIn(ctx context.Context, d *batches.Draft, timers []int64, commit func() error) (waited bool, err error) {
	fill := func(p *pass) error {
		for _, at := range timers {
			r, err := state.Intact(s.source, names.TimerTopic, 0, at)
			if err != nil {
				return err
			}
			p.cancel(at, r)
		}
		return nil
	}
	err = s.update(ctx, func() error {
		if waited = s.allWait(timers); !waited {
			return nil
		}
		return s.runPassIn(d, fill, commit)
	})
	return waited, err
}

func (s *Service) allWait(timers []int64) bool {
	return !slices.ContainsFunc(timers, func(at int64) bool { return !s.index.Waits(at) })
}

// cancel ends a timer. Its record is nil if that is damaged.
func (p *pass) cancel(at int64, r *commitlog.Record) {
	if r == nil || !p.recall(at, r) {
		p.end(at)
	}
}

// EndTogether ends sets of timers, given by their queue offsets. It leaves a set alone unless all of it still waits.
func (s *Service) EndTogether(ctx context.Context, sets [][]int64) (err error) {
	fill := func(p *pass) error {
		for ; len(sets) > 0 && p.fits(nil); sets = sets[1:] {
			if s.allWait(sets[0]) {
				for _, at := range sets[0] {
					p.end(at)
				}
			}
		}
		return nil
	}
	for err == nil && len(sets) > 0 {
		err = s.update(ctx, func() error { return s.runPass(ctx, fill) })
	}
	return err
}

// awaitPut blocks until the record at a physical offset is dispatched, if the log has one.
func (s *Service) awaitPut(ctx context.Context, offset int64) error {
	if _, end := s.store.Reader().Bounds(); offset >= end {
		return nil
	}
	if s.store.Reader().Dispatched() > offset {
		return nil
	}
	if err := s.store.WaitReadable(ctx); err != nil || s.store.Reader().Dispatched() > offset {
		return err
	}
	if err := s.opts.Sync(); err != nil { // after a failed sync, dispatch never reaches the record
		return err
	}
	return s.store.WaitDispatched(ctx, offset+1)
}

// find returns the queue offset of the timer that waits for a physical offset, or -1.
func (s *Service) find(offset int64) (int64, error) {
	if s.unused() || offset < 0 {
		return -1, nil
	}
	rd := s.store.Reader()
	q := rd.Queue(names.TimerTopic, 0)
	own, err := rd.MinFor(q, offset)
	if err != nil {
		return -1, err
	}
	if u, err := rd.Unit(q, own); err != nil && !reader.IsGone(err) {
		return -1, err
	} else if err != nil || u.PhysicalOffset != offset {
		own = -1
	}
	if s.index.Waits(own) {
		return own, nil
	}
	if at, err := s.index.FindRolled(s.source, offset); at >= 0 || err != nil {
		return at, err
	}
	if start, _ := rd.Bounds(); offset < start { // the offset may be from before a conversion
		now, err := moved.Resolve(s.opts.FS, offset)
		if err != nil || now <= offset {
			return -1, err
		}
		return s.find(now)
	}
	r, err := s.source.Record(names.TimerTopic, 0, own)
	if reader.IsGone(err) { // a damaged record has no key to search for
		err = nil
	}
	if r == nil {
		return -1, err
	}
	t, _ := timerindex.Parse(r)
	return s.index.FindCopy(s.source, &t)
}

// recall tries to add RocketMQ's recall record for a timer. RocketMQ reads no done lists, and may take over before the next export.
func (p *pass) recall(at int64, r *commitlog.Record) bool {
	t, ok := timerindex.Parse(r)
	if !ok || len(t.Key) == 0 {
		return false
	}
	list, topic, key := &p.properties, borrow(t.Topic), borrow(t.Key)
	list.copyOf(nil)
	list.add(message.PropertyTags, timerindex.TagRecall)
	list.add(timerindex.PropertyRecall, topic, "+", key)
	list.add(message.PropertyUniqueKey, key)
	list.add(message.PropertyRealTopic, topic)
	list.addNumbers(message.PropertyRealQueueID, 0)
	list.addNumbers(message.PropertyTimerDeliverMillis, t.Out+1)
	list.addNumbers(timerindex.PropertyOut, t.Out)
	list.addNumbers(timerindex.PropertyOrigin, t.FirstRecord(r), t.Due)
	p.body = append(p.body[:0], '0')
	p.message = message.Message{Topic: names.TimerTopic, BornTimestamp: p.store.Now(), Body: p.body, Properties: list.list(p.store.Encoder().Dialect)}
	return p.replace(at) == nil
}
