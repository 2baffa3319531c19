package rocketstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/change"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

const (
	delayIdle   = 500 * time.Millisecond // longest sleep between two passes over the levels
	delayFailed = 10 * time.Second       // pause after a failure
	delaySlice  = time.Second            // longest time spent on one level in a pass
	// maxPostponed limits the postponed runs of a level. At the limit, the level waits at the next message that fails.
	maxPostponed = 1 << 16
	// maxStaged is the size in bytes at which a pass over a level ends.
	maxStaged = 256 << 10
)

// delivery moves delayed messages to their real topics when they are due. Only its own goroutine uses it.
type delivery struct {
	store  *Store
	levels []*delayLevel
}

func newDelivery(s *Store) *delivery {
	d := &delivery{store: s, levels: make([]*delayLevel, s.lastLevel())}
	for i := range d.levels {
		d.levels[i] = newDelayLevel(s, i+1)
	}
	return d
}

// run delivers messages and saves the progress until ctx ends.
func (d *delivery) run(ctx context.Context) {
	s := d.store
	saved, failing := time.Now(), false
	pause := int64(0) // no delivery before this time, ms
	timer := time.NewTimer(delayIdle)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		next := delayIdle
		if s.now() >= pause {
			var err error
			if next, err = d.deliverDue(ctx); err != nil && ctx.Err() == nil {
				pause = s.now() + delayFailed.Milliseconds()
				if !failing {
					s.opts.Logger.Error("cannot deliver delayed messages; will retry", "err", err)
				}
			} else if failing {
				s.opts.Logger.Info("delivery of delayed messages resumed")
			}
			failing = err != nil
		}
		if now := time.Now(); now.Sub(saved) >= progress.SaveEvery {
			saved = now
			if err := s.saveProgress(); err != nil {
				s.opts.Logger.Error("consumer and delay offsets not saved; will retry", "err", err)
			}
		}
		timer.Reset(max(next, time.Millisecond))
	}
}

// deliverDue makes one pass over the levels and returns the time until the next message is due.
// Here and in delayLevel, an error means that the store accepts no messages at present.
func (d *delivery) deliverDue(ctx context.Context) (time.Duration, error) {
	next := delayIdle
	for _, l := range d.levels {
		rest, err := l.deliver(ctx)
		if err != nil {
			return delayIdle, err
		}
		next = min(next, rest)
	}
	return next, nil
}

// delayLevel delivers the messages of one delay level in queue order.
//
// Two kinds of message are postponed, so that later messages do not wait: those that failed, and those stored when the
// level had a longer delay. config/delayOffset.json holds the offset of the first waiting message, as RocketMQ expects.
// An extra field lists what was delivered after that offset.
type delayLevel struct {
	store *Store
	level int
	position

	// The current pass.
	began   time.Time
	staged  *change.Change
	sources []int64 // queue offsets of the staged messages
}

// position is how far a level has come.
type position struct {
	next      int64        // queue offset of the next message
	postponed []waitingRun // before next, in order
}

// waitingRun is a range of messages that are not delivered yet.
type waitingRun struct {
	from, to int64 // queue offsets
	retryAt  int64 // ms
	failed   bool  // a failure has been logged
}

// newDelayLevel resumes a level from its saved progress.
func newDelayLevel(s *Store, level int) *delayLevel {
	saved := s.progress.Delay(level)
	d := saved.After
	l := &delayLevel{store: s, level: level, position: position{next: saved.Offset}}
	q := s.queues.Lookup(systopic.Schedule, int32(level-1))
	if q == nil || d.Next <= l.next || len(d.Except) == 0 || l.next < d.Except[0][0] {
		return l
	}
	// The queue may have been cut since the save, or another program may have delivered more.
	if u, err := q.Get(d.Next - 1); err != nil || u.PhysicalOffset != d.Last {
		return l
	}
	for _, run := range d.Except {
		if from := max(run[0], l.next); from < run[1] {
			l.postponed = append(l.postponed, waitingRun{from: from, to: run[1]})
		}
	}
	l.next = d.Next
	return l
}

// deliver delivers the due messages and returns the time until the next pass.
func (l *delayLevel) deliver(ctx context.Context) (next time.Duration, err error) {
	q := l.store.queues.Lookup(systopic.Schedule, int32(l.level-1))
	if q == nil {
		return delayIdle, nil
	}
	l.began, l.staged, l.sources = time.Now(), l.store.encoder.NewChange(), l.sources[:0]
	defer l.staged.Release()
	before := l.position
	first, end := q.Bounds()
	next, err = l.deliverPostponed(ctx, q, first)
	l.next = min(max(l.next, first), end)
	longest := l.store.deriver.Levels.DeliverAt(l.level, 0)
	for err == nil && ctx.Err() == nil && l.next < end {
		var rest int64
		if l.next, rest, err = l.deliverRun(ctx, q, waitingRun{from: l.next, to: end}); err != nil || l.next == end {
			break
		}
		if rest <= longest {
			next = min(next, time.Duration(rest)*time.Millisecond)
			break
		}
		to := l.next + 1
		for ; to < end; to++ {
			if u, err := q.Get(to); err != nil || u.TagsCode-l.store.now() <= longest {
				break
			}
		}
		l.postpone(waitingRun{from: l.next, to: to})
		l.next = to
	}
	return next, errors.Join(err, l.endPass(ctx, q, before))
}

// deliverPostponed retries the postponed runs.
func (l *delayLevel) deliverPostponed(ctx context.Context, q *consumequeue.Queue, first int64) (next time.Duration, err error) {
	left := l.postponed
	l.postponed, next = nil, delayIdle
	for _, w := range left {
		w.from = max(w.from, first) // older ones were deleted
		if w.from < w.to && err == nil && w.retryAt <= l.store.now() && ctx.Err() == nil {
			var rest int64
			w.from, rest, err = l.deliverRun(ctx, q, w)
			w.retryAt = l.store.now() + min(rest, delayFailed.Milliseconds())
		}
		if w.from < w.to {
			next = min(next, time.Duration(max(0, w.retryAt-l.store.now()))*time.Millisecond)
			l.postpone(w)
		}
	}
	return next, err
}

// postpone adds a run to the postponed runs, merging neighbours.
func (l *delayLevel) postpone(w waitingRun) {
	if n := len(l.postponed); n > 0 && l.postponed[n-1].to == w.from && l.postponed[n-1].failed == w.failed {
		l.postponed[n-1].to, l.postponed[n-1].retryAt = w.to, min(l.postponed[n-1].retryAt, w.retryAt)
		return
	}
	l.postponed = append(l.postponed, w)
}

// deliverRun delivers the due messages of a run and postpones those that fail. It returns where it stopped and the ms
// until that message is due, which are 0 if the pass ran out of time.
func (l *delayLevel) deliverRun(ctx context.Context, q *consumequeue.Queue, run waitingRun) (at, rest int64, err error) {
	for at = run.from; at < run.to && ctx.Err() == nil; at++ {
		if time.Since(l.began) > delaySlice || len(l.staged.Records) >= maxStaged {
			return at, 0, nil
		}
		u, err := q.Get(at)
		if m := l.store.mender; m != nil && err == nil && !u.IsFiller() && l.timeUntilDue(q, u) <= 0 {
			u, err = m.mendDelayed(q, at, u)
		}
		switch {
		case err != nil:
			err = messageError{err}
		case u.IsFiller():
			continue
		default:
			if rest := l.timeUntilDue(q, u); rest > 0 {
				return at, rest, nil
			}
			err = l.deliverOne(ctx, q, at, u)
		}
		if err == nil {
			if run.failed {
				l.store.opts.Logger.Info("delayed message delivered on retry", "level", l.level, "queueOffset", at)
			}
			continue
		}
		if !affectsOneMessage(err) || len(l.postponed) >= maxPostponed {
			return at, 0, err
		}
		if !run.failed && ctx.Err() == nil {
			l.store.opts.Logger.Error("delayed message not delivered; continuing with later messages, will retry",
				"level", l.level, "queueOffset", at, "offset", u.PhysicalOffset, "err", err)
		}
		l.postpone(waitingRun{at, at + 1, l.store.now() + delayFailed.Milliseconds(), true})
	}
	return at, 0, nil
}

// progress returns how far the level is delivered once the staged messages are stored.
func (l *delayLevel) progress(q *consumequeue.Queue) progress.Delay {
	p := progress.Delay{Level: l.level, Offset: l.next, After: config.Delivered{Next: l.next}}
	for _, w := range l.postponed {
		p.Offset = min(p.Offset, w.from)
		p.After.Except = append(p.After.Except, [2]int64{w.from, w.to})
	}
	if u, err := q.Get(l.next - 1); err == nil {
		p.After.Last = u.PhysicalOffset
	}
	return p
}

// isStored reports whether the store already has this progress.
func (l *delayLevel) isStored(p progress.Delay) bool {
	stored := l.store.progress.Delay(l.level)
	return stored.Offset == p.Offset && slices.Equal(stored.After.Except, p.After.Except)
}

// endPass stores the staged messages and the level's progress as one change. before is the position at the start of the pass.
func (l *delayLevel) endPass(ctx context.Context, q *consumequeue.Queue, before position) error {
	c, stored := l.staged, l.store.progress.Delay(l.level)
	if c.Delay = l.progress(q); len(c.Runs) == 0 && l.isStored(c.Delay) {
		return nil
	}
	err := l.store.apply(ctx, c)
	switch n := len(c.Results); {
	case err == nil:
	case !l.isStored(stored): // the change took effect after all
		l.position = newDelayLevel(l.store, l.level).position
	case n < len(l.sources):
		if l.rewind(l.sources[n], before); n > 0 { // the stored messages must not be delivered again
			c.Reset()
			c.Delay = l.progress(q)
			err = errors.Join(err, l.store.apply(ctx, c))
		}
	}
	return err
}

// rewind takes back what a pass did from a queue offset on. A pass visits messages in queue order.
func (p *position) rewind(at int64, before position) {
	p.next = max(at, before.next)
	p.postponed = slices.DeleteFunc(p.postponed, func(w waitingRun) bool { return w.from >= at })
	for _, w := range before.postponed {
		if w.from = max(w.from, at); w.from < w.to {
			p.postponed = append(p.postponed, w)
		}
	}
}

// timeUntilDue returns the ms until a message is due. It is due at once if the clock was set back before its store time, or
// if its delivery time is impossible. A delay longer than the level's is valid, because the levels may have changed.
func (l *delayLevel) timeUntilDue(q *consumequeue.Queue, u consumequeue.Unit) int64 {
	s, level := l.store, l.level
	now := s.now()
	due, ok := derive.TagsCode(s.fsys, q, u)
	if ok && due-now <= s.deriver.Levels.DeliverAt(level, 0) {
		return due - now
	}
	h, err := s.log.Peek(u.PhysicalOffset)
	if err != nil && !isGone(err) {
		return delayIdle.Milliseconds() // ask again; the message may not be due
	}
	if err != nil || now < h.StoreTimestamp {
		return 0
	}
	if !ok {
		due = s.deriver.Levels.DeliverAt(level, h.StoreTimestamp)
	}
	if _, ok := s.deriver.DelayOf(due, h.StoreTimestamp); !ok {
		return 0
	}
	return due - now
}

// lastLevel returns the highest delay level that is configured or still has a queue.
func (s *Store) lastLevel() int {
	last := len(s.deriver.Levels)
	for q := range s.queues.All() {
		if q.Topic() == systopic.Schedule && q.ID() < derive.MaxLevels {
			last = max(last, int(q.ID())+1)
		}
	}
	return last
}

// deliverOne appends a waiting message to its real topic. It logs and skips a message that names no queue.
// A messageError affects only this message.
func (l *delayLevel) deliverOne(ctx context.Context, q *consumequeue.Queue, at int64, u consumequeue.Unit) error {
	s := l.store
	offset := u.PhysicalOffset
	r, v, err := s.recordOf(q, at, &u)
	if err != nil {
		return messageError{err} // also for damage: a rebuild or a restored segment may bring the message back
	}
	m := r.Message()
	v.Release()
	topic, id, ok := realQueue(m.Properties)
	if !ok {
		text, _ := m.Properties.Get(message.PropertyRealQueueID)
		s.opts.Logger.Warn("delayed message skipped: invalid destination queue", "offset", offset, "topic", topic, "queue", text)
		return nil
	}
	m.Topic, m.QueueID = topic, id
	if err := s.admit(m); err != nil {
		return err
	}
	queue, err := s.encoder.Queue(m.Topic, m.QueueID)
	if err != nil {
		return queueCreationError(err)
	}
	if err := l.staged.Add(s.encoder.WithoutTransaction(m), queue); err != nil {
		return err
	}
	l.sources = append(l.sources, at)
	return nil
}
