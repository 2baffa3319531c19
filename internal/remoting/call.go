package remoting

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Waiter receives the outcome of a request.
type Waiter interface {
	// Answered is called exactly once for each request that was started, with the answer or with an error as from
	// [Conn.Call]. It must not block: it runs on the goroutine that reads the connection, that checks its deadlines, or
	// that started the request.
	Answered(resp *Command, err error)
}

// WaiterFunc is a function that implements Waiter.
type WaiterFunc func(resp *Command, err error)

// Answered implements Waiter.
func (f WaiterFunc) Answered(resp *Command, err error) { f(resp, err) }

// Pending is a request that waits for its answer. The zero value is ready for use. After the outcome it may be used for
// another request; before that, only Abort may be called.
type Pending struct {
	// Owner is the owner of the request, for [Client.Abort].
	Owner any

	waiter  Waiter
	permits chan struct{} // has one token for this request, which is then eager; nil: no permit is needed
	code    int32
	end     int64 // position of its last byte in the outbox

	conn   atomic.Pointer[Conn] // the connection and the number of the last start
	opaque atomic.Int32

	// The connection's lock guards the fields below. Until ready is set, the request belongs to the goroutine that starts
	// it, which may still wait for room in the outbox. An answer that arrives before that is kept in early.
	ready bool
	early *Command
	until int64 // its deadline in nanoseconds since the connection was made; 0: none
}

// startCall sends a request. w receives the outcome, at the latest at the time until; the zero time means no limit. startCall does
// not wait for the answer. Requests are sent in the order in which they were started. ctx matters only while startCall waits
// for room. req is not changed and may be reused after the outcome. If startCall returns an error, it matches [ErrNotSent] or
// [ErrClosed], and w is not called.
func (c *Conn) startCall(ctx context.Context, req *Command, p *Pending, w Waiter, until time.Time) error {
	r := *req
	r.Flag &^= FlagResponse | FlagOneway
	if err := c.adapt(&r); err != nil {
		return err
	}
	p.waiter, p.code = w, req.Code
	c.mu.Lock()
	for {
		c.opaque++ // wraps; numbers in use are skipped
		if _, used := c.pending[c.opaque]; !used {
			break
		}
	}
	r.Opaque = c.opaque
	p.ready, p.early, p.until = false, nil, 0
	p.conn.Store(c)
	p.opaque.Store(r.Opaque)
	c.pending[r.Opaque] = p
	c.mu.Unlock()
	end, err := c.out.put(ctx, &r, true, p.permits != nil)
	if err != nil {
		c.mu.Lock()
		delete(c.pending, r.Opaque)
		c.mu.Unlock()
		return c.notSent(&r, err)
	}
	resp, err := c.begun(p, r.Opaque, end, until)
	if resp != nil {
		p.deliver(resp, nil)
	}
	return err
}

// begun makes p an ordinary pending request, unless its answer has arrived already or the connection has ended.
func (c *Conn) begun(p *Pending, opaque int32, end int64, until time.Time) (early *Command, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.end = end
	switch {
	case p.early != nil:
		delete(c.pending, opaque)
		return p.early, nil
	case c.failed:
		delete(c.pending, opaque)
		return nil, c.lost(p)
	}
	p.ready = true
	if !until.IsZero() {
		p.until = max(1, int64(until.Sub(c.src.born)))
		c.due.add(c, p.until, opaque)
	}
	return nil, nil
}

func (c *Conn) notSent(req *Command, err error) error {
	return fmt.Errorf("%w: request %d to %s: %w", ErrNotSent, req.Code, c.RemoteAddr(), err)
}

// lost returns the error for a request whose connection has ended. The writer must have ended too.
func (c *Conn) lost(p *Pending) error {
	kind := ErrClosed
	if c.out.written.Load() < p.end {
		kind = ErrNotSent
	}
	return fmt.Errorf("%w: request %d to %s: %w", kind, p.code, c.RemoteAddr(), c.Err())
}

// GivenUp returns the error for a request whose caller no longer waits. It matches the cause, and [ErrTimeout] if that is a deadline.
func GivenUp(code int32, peer string, cause error) error {
	if errors.Is(cause, context.DeadlineExceeded) {
		return fmt.Errorf("%w: request %d to %s: %w", ErrTimeout, code, peer, cause)
	}
	return fmt.Errorf("request %d to %s: %w", code, peer, cause)
}

// deliver passes the outcome to the waiter. The caller has removed p from the connection's pending requests, so there is
// exactly one outcome. The permit is returned first, because the waiter may start another request.
func (p *Pending) deliver(resp *Command, err error) {
	c, code := p.conn.Load(), p.code
	if permits := p.permits; permits != nil {
		p.permits = nil
		<-permits
	}
	defer func() {
		if v := recover(); v != nil {
			c.opts.Logger.Error("callback panic", "code", code, "peer", c.RemoteAddr(), "panic", v)
		}
	}()
	p.waiter.Answered(resp, err)
}

// Abort ends the wait for the answer. If there was no outcome yet, the outcome is an error that matches the cause, and also
// [ErrTimeout] if the cause is a deadline. The peer may have received the request.
func (p *Pending) Abort(cause error) {
	c := p.conn.Load()
	if c == nil {
		return
	}
	opaque := p.opaque.Load()
	c.mu.Lock()
	mine := c.pending[opaque] == p && p.ready
	if mine {
		delete(c.pending, opaque)
	}
	c.mu.Unlock()
	if mine {
		p.deliver(nil, GivenUp(p.code, c.RemoteAddr(), cause))
	}
}

// matchResponse passes a response to the request that it answers. It drops late and unknown responses. The Go client's oneway
// requests cause some of them.
func (c *Conn) matchResponse(resp *Command) {
	c.mu.Lock()
	p := c.pending[resp.Opaque]
	if p != nil && p.code == Heartbeat {
		c.recordExtensions(resp)
	}
	early := p != nil && !p.ready
	if early {
		p.early = resp
	} else {
		delete(c.pending, resp.Opaque)
	}
	c.mu.Unlock()
	switch {
	case p == nil:
		c.opts.Logger.Debug("response without a request", "opaque", resp.Opaque, "code", resp.Code, "peer", c.RemoteAddr())
	case !early:
		p.deliver(resp, nil)
	}
}

// takeAll removes and returns the pending requests of an owner, or all of them, except those that are still being started.
func (c *Conn) takeAll(mine func(*Pending) bool) (taken []*Pending) {
	for opaque, p := range c.pending {
		if p.ready && mine(p) {
			delete(c.pending, opaque)
			taken = append(taken, p)
		}
	}
	return taken
}

// failAll tells all pending requests that the connection has ended. The writer must have ended before, so that it is known
// what was written.
func (c *Conn) failAll() {
	c.mu.Lock()
	c.failed = true
	taken := c.takeAll(func(*Pending) bool { return true })
	c.mu.Unlock()
	for _, p := range taken {
		p.deliver(nil, c.lost(p))
	}
}

// abort is [Client.Abort] for one connection.
func (c *Conn) abort(owner any, cause error) {
	c.mu.Lock()
	taken := c.takeAll(func(p *Pending) bool { return p.Owner == owner })
	c.mu.Unlock()
	for _, p := range taken {
		p.deliver(nil, GivenUp(p.code, c.RemoteAddr(), cause))
	}
}

// call is a request for which a goroutine waits.
type call struct {
	Pending
	outcome chan outcome
}

type outcome struct {
	resp *Command
	err  error
}

// Answered implements Waiter.
func (w *call) Answered(resp *Command, err error) { w.outcome <- outcome{resp, err} }

// Call sends a request and returns the answer, whatever its code is. Otherwise the error matches [ErrTimeout] and the
// context's error, or [ErrNotSent], or [ErrClosed].
func (c *Conn) Call(ctx context.Context, req *Command) (*Command, error) {
	w := &call{outcome: make(chan outcome, 1)}
	if err := c.startCall(ctx, req, &w.Pending, w, time.Time{}); err != nil {
		return nil, err
	}
	var o outcome
	select {
	case o = <-w.outcome:
	case <-ctx.Done():
		w.Abort(ctx.Err())
		o = <-w.outcome
	}
	return o.resp, o.err
}

// Oneway sends a request that has no answer. It returns after the request is in the connection's buffer. Whether the
// request arrives is unknown.
func (c *Conn) Oneway(ctx context.Context, req *Command) error {
	r := *req
	r.Flag = r.Flag&^FlagResponse | FlagOneway
	if err := c.adapt(&r); err != nil {
		return err
	}
	c.mu.Lock()
	c.opaque++
	r.Opaque = c.opaque
	c.mu.Unlock()
	if _, err := c.out.put(ctx, &r, true, false); err != nil {
		return c.notSent(&r, err)
	}
	return nil
}
