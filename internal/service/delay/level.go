package delay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// level delivers the messages of one delay level in queue order.
//
// Two kinds of message are postponed, so that later messages do not wait: those that failed, and those stored when the
// level had a longer delay. config/delayOffset.json holds the offset of the first waiting message, as RocketMQ expects.
// An extra field lists what was delivered after that offset.
type level struct {
	store  service.Store
	opts   *Options
	strays *service.Strays
	number int
	position
	full    bool         // the last change has found the disk full
	resumed delays.Level // as of the last call of resume

	began   time.Time      // start of the current call of deliver
	staged  *change.Change // of the current pass
	sources []int64        // queue offsets of the staged messages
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

// queue returns the level's queue, or nil.
func (l *level) queue() *consumequeue.Queue {
	return l.store.Reader().Queue(names.ScheduleTopic, int32(l.number-1))
}

// resume continues from the store's progress.
func (l *level) resume() {
	src := l.store.Reader().Source()
	defer src.Release()
	l.resumed = delays.LevelOf(src, l.store.Progress().Delay(l.number))
	l.position = position{next: l.resumed.Next}
	for _, run := range l.resumed.Except {
		l.postponed = append(l.postponed, waitingRun{from: run[0], to: run[1]})
	}
}

// deliver delivers the due messages and returns the time until the next pass.
func (l *level) deliver(ctx context.Context) (next time.Duration, err error) {
	q := l.queue()
	if q == nil {
		return idle, nil
	}
	l.began, l.staged = time.Now(), l.store.Encoder().NewChange()
	defer l.staged.Release()
	for {
		if next, err = l.pass(ctx, q); err != nil || len(l.staged.Records) < maxStaged {
			return next, err
		}
	}
}

// pass is deliver for as many messages as one change holds.
func (l *level) pass(ctx context.Context, q *consumequeue.Queue) (next time.Duration, err error) {
	l.staged.Reset()
	l.sources = l.sources[:0]
	before := l.position
	waiting := l.next
	if len(l.postponed) > 0 {
		waiting = l.postponed[0].from
	}
	first, err := l.strays.First(q, waiting)
	if err != nil {
		return idle, err
	}
	_, end := q.Bounds()
	next, err = l.deliverPostponed(ctx, q, first)
	l.next = min(max(l.next, first), end)
	longest := l.opts.Deriver.Levels.DeliverAt(l.number, 0)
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
			if u, err := l.store.Reader().Unit(q, to); err != nil || u.TagsCode-l.store.Now() <= longest {
				break
			}
		}
		l.postpone(waitingRun{from: l.next, to: to})
		l.next = to
	}
	return next, errors.Join(err, l.endPass(ctx, q, before)) // what was staged before a failure is stored too
}

// deliverPostponed retries the postponed runs.
func (l *level) deliverPostponed(ctx context.Context, q *consumequeue.Queue, first int64) (next time.Duration, err error) {
	left := l.postponed
	l.postponed, next = nil, idle
	for _, w := range left {
		w.from = max(w.from, first) // older ones were deleted
		if w.from < w.to && err == nil && isOver(w.retryAt, l.store.Now()) && ctx.Err() == nil {
			var rest int64
			w.from, rest, err = l.deliverRun(ctx, q, w)
			w.retryAt = l.store.Now() + min(rest, retryAfter.Milliseconds())
		}
		if w.from < w.to {
			next = min(next, time.Duration(max(0, w.retryAt-l.store.Now()))*time.Millisecond)
			l.postpone(w)
		}
	}
	return next, err
}

// postpone adds a run to the postponed runs, merging neighbours.
func (l *level) postpone(w waitingRun) {
	if n := len(l.postponed); n > 0 && l.postponed[n-1].to == w.from && l.postponed[n-1].failed == w.failed {
		l.postponed[n-1].to, l.postponed[n-1].retryAt = w.to, min(l.postponed[n-1].retryAt, w.retryAt)
		return
	}
	l.postponed = append(l.postponed, w)
}

// deliverRun delivers the due messages of a run and postpones those that fail. It returns where it stopped and the ms
// until that message is due, which are 0 if the pass ran out of time or room.
func (l *level) deliverRun(ctx context.Context, q *consumequeue.Queue, run waitingRun) (at, rest int64, err error) {
	for at = run.from; at < run.to && ctx.Err() == nil; at++ {
		if at = l.store.Reader().SkipGap(q, at); at >= run.to {
			return run.to, 0, nil
		}
		if time.Since(l.began) > timeSlice || len(l.staged.Records) >= maxStaged {
			return at, 0, nil
		}
		u, err := l.store.Reader().Unit(q, at)
		if rd := l.store.Reader(); rd.CanRepair() && err == nil && !u.IsFiller() && l.timeUntilDue(q, u) <= 0 {
			u, err = rd.RepairDelayed(q, at, u)
		}
		switch {
		case err != nil:
			err = service.MessageError(err)
		case u.IsFiller():
			continue
		default:
			if rest := l.timeUntilDue(q, u); rest > 0 {
				return at, rest, nil
			}
			use := service.ReserveUse(l.store, u.PhysicalOffset)
			if l.full && len(l.sources) > 0 && use != l.staged.Reserve { // a change has one share of the reserve
				return at, 0, nil
			}
			l.staged.Reserve = use
			err = l.stage(ctx, q, at, u)
		}
		if err == nil {
			if run.failed {
				l.opts.Logger.Info("delayed message delivered on retry", "level", l.number, "queueOffset", at)
			}
			continue
		}
		if !service.AffectsOneMessage(err) || len(l.postponed) >= maxPostponed {
			return at, 0, err
		}
		if !run.failed && ctx.Err() == nil {
			l.opts.Logger.Error("delayed message not delivered; continuing with later messages, will retry",
				"level", l.number, "queueOffset", at, "offset", u.PhysicalOffset, "err", err)
		}
		l.postpone(waitingRun{at, at + 1, l.store.Now() + retryAfter.Milliseconds(), true})
	}
	return at, 0, nil
}

// progress returns how far the level is delivered once the staged messages are stored.
func (l *level) progress(q *consumequeue.Queue) progress.Delay {
	p := progress.Delay{Level: l.number, Offset: l.next, After: config.Delivered{Next: l.next}}
	for _, w := range l.postponed {
		p.Offset = min(p.Offset, w.from)
		p.After.Except = append(p.After.Except, [2]int64{w.from, w.to})
	}
	if u, err := l.store.Reader().Unit(q, l.next-1); err == nil {
		p.After.Last = u.PhysicalOffset
	}
	return p
}

// isStored reports whether the store already has this progress.
func (l *level) isStored(p progress.Delay) bool {
	stored := l.store.Progress().Delay(l.number)
	return stored.Offset == p.Offset && slices.Equal(stored.After.Except, p.After.Except)
}

// endPass stores the staged messages and the level's progress as one change. before is the position at the start of the pass.
func (l *level) endPass(ctx context.Context, q *consumequeue.Queue, before position) error {
	c, stored := l.staged, l.store.Progress().Delay(l.number)
	if c.Delay = l.progress(q); len(c.Runs) == 0 && l.isStored(c.Delay) {
		return nil
	}
	return l.store.Progress().Delivering(l.store.Reader().Dispatched(), func() error { return l.apply(ctx, q, stored, before) })
}

// apply stores the staged change. After a failure it goes on from what was stored.
func (l *level) apply(ctx context.Context, q *consumequeue.Queue, stored progress.Delay, before position) error {
	c := l.staged
	_, began := l.store.Reader().Bounds()
	err := l.store.Apply(ctx, c)
	l.full = errors.Is(err, syscall.ENOSPC)
	if _, end := l.store.Reader().Bounds(); errors.As(err, new(syscall.Errno)) && len(c.Results) == 0 && end > began { // a member may have written a part
		l.store.Progress().Doubt(began)
	}
	switch n := len(c.Results); {
	case err == nil:
	case !l.isStored(stored): // the change took effect after all
		l.resume()
	case n < len(l.sources):
		l.rewind(l.sources[n], before)
		if n > 0 { // the stored messages must not be delivered again
			c.Reset()
			c.Delay = l.progress(q)
			err = errors.Join(err, l.store.Apply(ctx, c))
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
func (l *level) timeUntilDue(q *consumequeue.Queue, u consumequeue.Unit) int64 {
	s, deriver := l.store, l.opts.Deriver
	now := s.Now()
	due, ok := s.Reader().TagsCode(q, u)
	if ok && due-now <= deriver.Levels.DeliverAt(l.number, 0) {
		return due - now
	}
	h, err := s.Reader().Peek(u.PhysicalOffset)
	if err != nil && !reader.IsGone(err) {
		return idle.Milliseconds() // ask again; the message may not be due
	}
	if err != nil || now < h.StoreTimestamp {
		return 0
	}
	if !ok {
		due = deriver.Levels.DeliverAt(l.number, h.StoreTimestamp)
	}
	if _, ok := deriver.DelayOf(due, h.StoreTimestamp); !ok {
		return 0
	}
	return due - now
}

// stage adds a waiting message to the change, for its real topic. It logs and skips a message that names no queue.
func (l *level) stage(ctx context.Context, q *consumequeue.Queue, at int64, u consumequeue.Unit) error {
	s := l.store
	offset := u.PhysicalOffset
	r, v, err := s.Reader().RecordOf(q, at, &u)
	if err != nil {
		return service.MessageError(err) // also for damage: a rebuild or a restored segment may bring the message back
	}
	m := r.Message()
	removed, err := l.opts.unwanted(ctx, s, &r)
	v.Release()
	if removed || err != nil {
		return err
	}
	topic, id, ok := derive.RealQueue(m.Properties)
	if !ok {
		text, _ := m.Properties.Get(message.PropertyRealQueueID)
		l.opts.Logger.Error("delayed message skipped: invalid destination queue", "offset", offset, "topic", topic, "queue", text)
		return nil
	}
	m.Topic, m.QueueID = topic, s.Encoder().ArrivalQueue(topic, id)
	if err := cmp.Or(l.opts.Refusal(), s.Encoder().Check(m)); err != nil {
		return err
	}
	queue, err := s.Encoder().Queue(m.Topic, m.QueueID)
	if err != nil {
		return service.QueueError(err)
	}
	if err := l.staged.Add(s.Encoder().WithoutTransaction(m), queue); err != nil {
		return err
	}
	l.sources = append(l.sources, at)
	return nil
}
