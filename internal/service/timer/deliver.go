package timer

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const (
	lookEvery    = 250 * time.Millisecond // longest sleep on a program's own clock, which may jump; also the pause after a failure
	retryMessage = 10 * time.Second       // pause for a message that has failed
	logEvery     = time.Minute            // between two lines about such messages
)

// Lead delivers timers and exports their state until ctx ends.
func (s *Service) Lead(ctx context.Context) {
	if s.opts.Hold {
		return
	}
	for s.unused() && ctx.Err() == nil {
		s.store.WaitQueue(ctx, names.TimerTopic, 0, 0)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { s.exportChanges(ctx) })
	d := delivery{Service: s, retried: time.Now()}
	for failing := false; ctx.Err() == nil; {
		if s.opts.AwaitDeletion != nil && d.nextDue <= d.now() { // outside the turn, which deletion needs
			s.opts.AwaitDeletion(ctx)
		}
		err := s.update(ctx, func() error { return d.step(ctx) })
		switch {
		case ctx.Err() != nil, errors.Is(err, mappedfile.ErrClosed):
			return
		case err != nil && !failing:
			s.opts.Logger.Error("cannot deliver timed messages; will retry", "err", err)
		case err == nil && failing:
			s.opts.Logger.Info("delivery of timed messages resumed")
		}
		if failing = err != nil; failing {
			wait.For(ctx, lookEvery)
		} else {
			d.wait(ctx)
		}
	}
}

// delivery is the state of one call of Lead.
type delivery struct {
	*Service
	retried   time.Time // when the postponed timers were last put back
	settledAt int64     // ms; the index has every recall that was stored before it

	nextDue, nextRecord int64 // ms and queue offset to wait for
	postponed           bool
}

// now returns the time in ms up to which timers are due.
func (d *delivery) now() int64 {
	if d.opts.RealClock {
		return d.store.Now() - 1
	}
	return d.store.Now()
}

// step makes one pass if timers are due.
func (d *delivery) step(ctx context.Context) (err error) {
	if time.Since(d.retried) >= retryMessage {
		d.index.PutBack()
		d.retried = time.Now()
	}
	if d.restored.Swap(false) {
		_ = d.listEnded(ctx) // the next pass or export tries again
	}
	if now := d.now(); d.index.NextDue() <= now {
		if err = d.deliverDue(ctx, now); err != nil {
			d.index.PutBack()
		}
	}
	d.postponed = d.index.Postpone()
	d.nextDue = d.index.NextDue()
	d.nextRecord, _ = d.index.Position()
	return err
}

// wait blocks until a timer is due or a new one is stored.
func (d *delivery) wait(ctx context.Context) {
	if d.nextDue != timerindex.Never || d.postponed {
		now := d.now()
		if d.nextDue <= now {
			return
		}
		longest := lookEvery
		if d.opts.RealClock {
			longest = service.LookAtClockEvery
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, millis(min(d.nextDue, now+longest.Milliseconds())-now))
		defer cancel()
	}
	d.store.WaitQueue(ctx, names.TimerTopic, 0, d.nextRecord)
	if ctx.Err() == nil {
		time.Sleep(time.Millisecond) // so that a stream of puts does not wake the service for each one
	}
}

func (d *delivery) deliverDue(ctx context.Context, now int64) error {
	if err := d.opts.Refusal(); err != nil {
		return err
	}
	if d.index.NextDue() > d.settledAt || now < d.settledAt { // a backlog need not wait for dispatch after each pass
		if err := d.settle(ctx, d.store.WaitPuts); err != nil { // the index has the earlier passes, so their sync can go on
			return err
		}
		d.settledAt = now
	}
	if err := d.listEnded(ctx); err != nil { // first, because the next opening takes any done list as a sign that all are there
		return err
	}
	return d.runPass(ctx, func(p *pass) error { return p.addDue(d.settledAt, now) })
}

// addDue fills the pass with the timers that are due up to a time. It postpones those that fail.
func (p *pass) addDue(upTo, now int64) error {
	for p.fits(nil) {
		at, ok := p.index.Take(upTo)
		if !ok {
			break
		}
		r, err := p.source.Record(names.TimerTopic, 0, at)
		if r != nil {
			t, valid := timerindex.Parse(r)
			isMessage := valid && !t.Recall
			mustWait := t.Due > upTo || !p.fits(r) // a record that was unreadable had no due time
			if isMessage && mustWait {
				p.index.Refile(&t)
				break
			}
			err = p.deliver(at, r, &t, valid, now)
		}
		switch {
		case r == nil && err == nil:
			p.index.End(at)
		case err == nil:
		case !service.AffectsOneMessage(err) && !errors.Is(err, mappedfile.ErrCorrupt):
			return err
		case time.Since(p.logged) >= logEvery:
			p.logged = time.Now()
			p.opts.Logger.Error("timed message not delivered; continuing with the others, will retry", "queueOffset", at, "err", err)
		}
	}
	return nil
}

// deliver adds the copy of a timer for its real queue.
func (p *pass) deliver(at int64, r *commitlog.Record, t *timerindex.Timer, valid bool, now int64) (err error) {
	e, topic := p.store.Encoder(), borrow(t.Topic)
	hasDestination := t.QueueID >= 0 && message.ValidTopic(topic) && topic != names.TimerTopic
	if !valid || t.Recall || !hasDestination {
		p.opts.Logger.Error("timed message skipped: invalid time or destination", "offset", r.PhysicalOffset, "topic", string(t.Topic), "queue", t.QueueID)
		p.end(at)
		return nil
	}
	if p.store.Removed(r) {
		p.end(at)
		return nil
	}
	p.properties.copyOf(r.Properties)
	plain := len(p.properties)
	p.properties.addNumbers(timerindex.PropertyEnqueued, r.StoreTimestamp/1000*1000)
	p.properties.addNumbers(timerindex.PropertyDequeued, now)
	p.properties.addServed(message.Properties(borrow(r.Properties)))
	if !t.IsRevive() {
		p.properties.addJobID(jobid.OfTimer(r, t.QueueID))
	}
	id := e.ArrivalQueue(topic, t.QueueID)
	q := e.Queues.Lookup(topic, id)
	if q == nil {
		if q, err = e.Queue(string(t.Topic), id); err != nil {
			return service.QueueError(err)
		}
	}
	if err := e.CheckHeader(&message.Message{Topic: q.Topic(), SysFlag: r.SysFlag}); err != nil {
		return err
	}
	if err := e.Compacted.CheckSize(q.Topic(), len(r.Body)+len(p.properties)); err != nil {
		return err
	}
	return p.replaceByCopy(at, r, q.Topic(), id, plain)
}

// listEnded writes done lists for what has ended without one.
func (s *Service) listEnded(ctx context.Context) (err error) {
	s.unlisted.Done, s.dropped = append(s.unlisted.Done, s.dropped...), nil
	for err == nil && s.hasUnlisted() {
		err = s.runPass(ctx, func(*pass) error { return nil })
	}
	return err
}

func (s *Service) hasUnlisted() bool { return s.unlisted.Enqueued > 0 || len(s.unlisted.Done) > 0 }
