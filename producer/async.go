package producer

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/prefetch"
	"github.com/rocketstore/rocketstore/message"
)

// Callback receives the outcome of an asynchronous send exactly once. A nil Callback discards the outcome.
type Callback func(Result, error)

// Async sends a message without waiting for the connection or the broker. If it returns nil, done is called once on the
// callback pool, and a panic in done is logged. If it returns an error, done is not called: the message is invalid, the
// producer is not running, or too many sends are in flight ([ErrTooManyRequests]).
//
// ctx covers the whole send. If it ends first, or has ended before the call, done receives its error. The message may still be
// stored; see [SendError].MayBeStored.
//
// Do not change the message or its body until done is called. A try that waits for a connection, and each retry, read them again.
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

// AsyncInOrder is like AsyncSelect, or like Async if sel is nil, but no later send can overtake this one. So it makes only
// one try, and the caller waits while that try waits for a route, a connection or a full socket.
func (p *Producer) AsyncInOrder(ctx context.Context, m *message.Message, sel Selector, arg any, done Callback) error {
	return p.async(ctx, m, target{selector: sel, arg: arg, inOrder: true}, done)
}

func (p *Producer) async(ctx context.Context, m *message.Message, t target, done Callback) error {
	s := p.newPending()
	s.began = time.Now()
	if err := p.prepareInto(&s.own, m, 0, nil, s.began); err != nil {
		return err
	}
	return p.startAsync(ctx, s, m, t, done)
}

// pending is an asynchronous send.
type pending struct {
	send
	own     prepared
	done    Callback
	watched watched
	sent    time.Time // start of the last try; tried is its address
	tried   string
	result  Result
	err     error
	// released counts the call that started the send, and its callback, once each is done with it. Only a send that succeeds
	// at its first quick try gets to two. Nothing else refers to such a send, so it is reused; see BenchmarkFlood.
	released atomic.Int32
	reusable bool
}

// newPending returns a zero send, and prefetches the one that the next call is likely to get.
func (p *Producer) newPending() *pending {
	s, ok := p.sparePending.Get().(*pending)
	if !ok {
		return new(pending)
	}
	if next := p.sparePending.Get(); next != nil {
		prefetchPending(next)
		p.sparePending.Put(next)
	}
	*s = pending{}
	return s
}

// prefetchPending loads v into the processor's cache, if it is a *pending. The caller, the connection's reader and the callback each
// visit a send once. With a thousand sends in flight, its memory has left the cache by then; see BenchmarkFlood in package broker.
func prefetchPending(v any) {
	if s, ok := v.(*pending); ok {
		prefetch.Bytes(unsafe.Slice((*byte)(unsafe.Pointer(s)), unsafe.Sizeof(*s)))
	}
}

// startAsync starts an asynchronous send whose message is prepared. A send that may be gathered has its start set.
func (p *Producer) startAsync(ctx context.Context, s *pending, m *message.Message, t target, done Callback) error {
	r := &s.own
	if err := p.enter(); err != nil {
		return err
	}
	waited, err := p.permits.acquire(ctx, p.ctx, int64(len(r.body)), p.opts.PendingWait)
	if err != nil {
		p.leave()
		p.stats.refused.Add(1)
		p.opts.Logger.Debug("no permit for an async send", "topic", r.topic, "err", err)
		return err
	}
	if waited || !r.gathers { // compressing may have taken a while too
		s.began = time.Now()
	}
	s.done = done
	s.init(ctx, p, m, r, t, Async, s.began)
	p.watches.add(ctx, s)
	if s.cached = p.client.Cached(r.topic); s.cached == nil || len(s.cached.Write) == 0 || !s.try(true) {
		s.tryLater()
		return nil
	}
	s.release()
	return nil
}

// tryLater starts a first try that may block. Only a caller that needs its sends in order waits for it.
func (s *pending) tryLater() {
	if s.target.inOrder {
		s.try(false)
		return
	}
	s.p.work.Go(func() { s.try(false) })
}

// evaluate is evaluateTry without the retries that would let later sends overtake a send of [Producer.AsyncInOrder].
func (s *pending) evaluate(addr string, a *answer, took time.Duration) (Result, error, bool) {
	result, err, again := s.evaluateTry(addr, a, took)
	mayBeOvertaken := err != nil && s.target.inOrder
	return result, err, again && !mayBeOvertaken
}

func (s *pending) release() {
	if s.released.Add(1) == 2 {
		s.msg, s.own.body, s.done = nil, nil, nil // they may be large
		s.p.sparePending.Put(s)
	}
}

// try starts one try and reports whether it did. With quick it gives up instead of blocking on a connect or a full
// socket. After try returns true, the caller must not touch s.
func (s *pending) try(quick bool) bool {
	for {
		s.quick = quick
		addr, err := s.next()
		if quick && err == nil && !s.canSendAtOnce(addr) {
			s.undo()
			return false
		}
		s.sent = s.now()
		if err == nil {
			s.tried = addr
			err = s.transmit(s.tryContext(quick), addr, s)
		}
		if quick && needsWaiting(err) {
			s.undo()
			return false
		}
		if err == nil {
			return true
		}
		result, err, again := s.evaluate(addr, &answer{err: err}, time.Since(s.sent))
		if !again {
			s.complete(result, err, time.Now())
			s.p.callBack(s)
			return true
		}
		quick = false
	}
}

// canSendAtOnce reports whether a try need not connect to a broker first, or find out its format.
func (s *pending) canSendAtOnce(addr string) bool {
	if s.familiar {
		return true
	}
	return s.p.client.Connected(addr) && s.p.knowsFormat(addr)
}

// needsWaiting reports whether the error of a quick try leaves the work to a try that may block.
func needsWaiting(err error) bool {
	return errors.Is(err, errWouldWait) || errors.Is(err, ErrConnect) || errors.Is(err, client.ErrNoBroker)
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
	s.receive(&answer{resp: resp, err: err})
}

// receive takes the outcome of a try. Hooks, debug logging and the search for a moved broker may block, so they run on
// another goroutine.
func (s *pending) receive(a *answer) {
	mayHaveMoved := a.err != nil && errors.Is(a.err, ErrConnect)
	if s.p.hooksMayWait || s.p.opts.Logger.Enabled(s.p.ctx, slog.LevelDebug) || mayHaveMoved {
		kept := *a // the caller reuses a
		kept.ready = nil
		s.p.work.Go(func() { s.answered(&kept) })
		return
	}
	s.answered(a)
}

func (s *pending) answered(a *answer) {
	if a.at.IsZero() {
		a.at = time.Now()
	}
	result, err, again := s.evaluate(s.tried, a, a.at.Sub(s.sent))
	if again {
		s.p.work.Go(func() { s.try(false) })
		return
	}
	s.complete(result, err, a.at)
	if a.ready == nil {
		s.p.callBack(s)
	} else {
		*a.ready = append(*a.ready, s)
	}
}

// complete finishes the send. The caller then passes it to callBack.
func (s *pending) complete(r Result, err error, now time.Time) {
	s.result, s.err = s.finish(r, err, now)
	unwatched := s.p.watches.remove(s)
	s.reusable = unwatched && s.quick && s.err == nil
	s.end()
}

// callBack schedules the callbacks of complete sends.
func (p *Producer) callBack(sends ...task) {
	for _, s := range p.callbacks.submit(sends...) {
		go s.run() // the pool is closed, so Shutdown no longer waits
	}
	p.subtract(&p.sends, int64(len(sends)))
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
	if s.reusable {
		s.release()
	}
}
