package producer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// Callback receives the outcome of an asynchronous send exactly once. A nil Callback discards the outcome.
type Callback func(Result, error)

// Async sends a message without waiting for the connection or the broker. If it returns nil, done is called once on the
// callback pool, and a panic in done is logged. If it returns an error, done is not called: the message is invalid, the
// producer is not running, or too many sends are in flight ([ErrTooManyRequests]).
func (p *Producer) Async(ctx context.Context, m *message.Message, done Callback) error {
	return p.async(ctx, m, target{}, done)
}

// AsyncTo is like Async, but makes one try at the given queue.
func (p *Producer) AsyncTo(ctx context.Context, m *message.Message, q Queue, done Callback) error {
	return p.async(ctx, m, target{queue: &q}, done)
}

// AsyncSelect is like Async, but makes one try at the queue that sel chooses.
func (p *Producer) AsyncSelect(ctx context.Context, m *message.Message, sel Selector, arg any, done Callback) error {
	return p.async(ctx, m, chosenBy(sel, arg), done)
}

func (p *Producer) async(ctx context.Context, m *message.Message, t target, done Callback) error {
	r, err := p.prepare(m, 0)
	if err != nil {
		return err
	}
	return p.startAsync(ctx, m, r, t, done)
}

// pending is an asynchronous send.
type pending struct {
	send
	done    Callback
	unwatch func() bool // stops watching the caller's context; may be nil
	sent    time.Time   // start of the last try; tried is its address
	tried   string
	result  Result
	err     error
}

// startAsync starts an asynchronous send of a prepared message.
func (p *Producer) startAsync(ctx context.Context, m *message.Message, r *prepared, t target, done Callback) error {
	if err := p.enter(); err != nil {
		return err
	}
	if err := p.permits.acquire(ctx, p.ctx, int64(len(r.body)), p.opts.PendingWait); err != nil {
		p.leave()
		p.stats.refused.Add(1)
		p.opts.Logger.Debug("no permit for an async send", "topic", r.topic, "err", err)
		return err
	}
	s := &pending{done: done}
	s.init(ctx, p, m, r, t, Async)
	if ctx.Done() != nil {
		s.unwatch = context.AfterFunc(ctx, func() { s.abort(ctx.Err()) })
	}
	if route := p.client.Cached(r.topic); route == nil || len(route.Write) == 0 || !s.try(true) {
		p.work.Go(func() { s.try(false) }) // the caller must not block
	}
	return nil
}

// try starts one try and reports whether it did. With quick it gives up instead of blocking on a connect or a full
// socket. After try returns true, the caller must not touch s.
func (s *pending) try(quick bool) bool {
	for {
		s.quick = quick
		addr, err := s.next()
		if quick && err == nil && (!s.p.client.Connected(addr) || !s.p.knowsFormat(addr)) {
			s.undo()
			return false
		}
		s.sent = time.Now()
		if err == nil {
			s.tried = addr
			err = s.transmit(s.tryContext(quick), addr, s)
		}
		if quick && (errors.Is(err, errWouldWait) || errors.Is(err, ErrConnect) || errors.Is(err, client.ErrNoBroker)) {
			s.undo()
			return false
		}
		if err == nil {
			return true
		}
		result, err, again := s.evaluateTry(addr, &answer{err: err}, time.Since(s.sent))
		if !again {
			s.complete(result, err)
			return true
		}
		quick = false
	}
}

// tryContext returns the context of a try. A quick try never waits.
func (s *pending) tryContext(quick bool) context.Context {
	if quick {
		return noWait{&s.share}
	}
	return &s.share
}

// errWouldWait means that a quick try would block.
var errWouldWait = errors.New("would block")

// noWait is a context that is already done, so only non-blocking work succeeds.
type noWait struct{ *budget }

// Done implements context.Context.
func (noWait) Done() <-chan struct{} {
	over := make(chan struct{})
	close(over)
	return over
}

// Err implements context.Context.
func (noWait) Err() error { return errWouldWait }

// Answered implements remoting.Waiter.
func (s *pending) Answered(resp *remoting.Command, err error) {
	s.leaveLane(resp)
	s.receive(answer{resp: resp, err: err})
}

// receive takes the outcome of a try. Hooks, debug logging and the search for a moved broker may block, so they run on
// another goroutine.
func (s *pending) receive(a answer) {
	if s.p.hooksMayWait || s.p.opts.Logger.Enabled(s.p.ctx, slog.LevelDebug) || a.err != nil && errors.Is(a.err, ErrConnect) {
		kept := a // the copy keeps a off the heap
		s.p.work.Go(func() { s.answered(&kept) })
		return
	}
	s.answered(&a)
}

func (s *pending) answered(a *answer) {
	a.err = s.p.client.Closed(a.err)
	result, err, again := s.evaluateTry(s.tried, a, time.Since(s.sent))
	if again {
		s.p.work.Go(func() { s.try(false) })
		return
	}
	s.complete(result, err)
}

// complete finishes the send and schedules its callback.
func (s *pending) complete(r Result, err error) {
	p := s.p
	s.result, s.err = s.finish(r, err)
	if s.unwatch != nil {
		s.unwatch()
	}
	s.end()
	if !p.callbacks.submit(s) {
		go s.run() // the pool is closed, so Shutdown no longer waits
	}
	p.leave()
}

// run calls the callback.
func (s *pending) run() {
	p := s.p
	p.permits.release(int64(len(s.prepared.body))) // before the callback, which may send again
	defer func() {
		if v := recover(); v != nil {
			p.opts.Logger.Error("callback panic", "topic", s.prepared.topic, "panic", v)
		}
	}()
	if s.done != nil {
		s.done(s.result, s.err)
	}
}

// permits bound the asynchronous sends in flight.
type permits struct {
	maxCount int
	maxBytes int64

	mu    sync.Mutex
	count int
	bytes int64
	room  chan struct{} // closed when a permit is released; nil if nobody waits
}

// acquire waits for a permit until wait elapses or a context ends. A message larger than maxBytes is admitted alone.
func (l *permits) acquire(ctx, owner context.Context, bytes int64, wait time.Duration) error {
	room := l.try(bytes)
	if room == nil {
		return nil
	}
	if wait <= 0 {
		return fmt.Errorf("%w: %d sends or %d bytes", ErrTooManyRequests, l.maxCount, l.maxBytes)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for room != nil {
		select {
		case <-room:
			room = l.try(bytes)
		case <-timer.C:
			return fmt.Errorf("%w: %d sends or %d bytes: %w: no permit within %v", ErrTooManyRequests, l.maxCount, l.maxBytes, ErrTimeout, wait)
		case <-ctx.Done():
			return errors.Join(ErrTooManyRequests, ctx.Err())
		case <-owner.Done():
			return fmt.Errorf("%w: shut down while waiting for a permit: %w", ErrTooManyRequests, ErrClosed)
		}
	}
	return nil
}

// try acquires a permit and returns nil, or returns a channel to wait on.
func (l *permits) try(bytes int64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 || l.count < l.maxCount && l.bytes+bytes <= l.maxBytes {
		l.count++
		l.bytes += bytes
		return nil
	}
	if l.room == nil {
		l.room = make(chan struct{})
	}
	return l.room
}

func (l *permits) release(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count--
	l.bytes -= bytes
	if l.room != nil {
		close(l.room)
		l.room = nil
	}
}
