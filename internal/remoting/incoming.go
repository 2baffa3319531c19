package remoting

import (
	"errors"
	"runtime/debug"

	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// readLoop reads frames until the connection ends, and returns the reason.
func (c *Conn) readLoop() error {
	if err := c.serveStranger(); err != nil {
		return err
	}
	c.frames.spares = &c.limits.frames // a spare may be larger than what a stranger is counted for
	for {
		c.src.await()
		if err := c.frames.wait(); err != nil {
			return err
		}
		if c.src.rested {
			c.frames.shrink()
		}
		c.src.expect()
		before := c.frames.taken
		frame, lent, err := c.frames.next()
		held := c.frames.taken - before
		var cmd *Command
		if err == nil {
			cmd, err = c.scratch.decode(frame)
		}
		if err != nil {
			c.release(held)
			return c.countError(err)
		}
		if !lent {
			cmd.frame = frame
		}
		if err := c.routeCommand(cmd, lent, held); err != nil {
			return err
		}
		c.scratch.clear()
	}
}

// countError counts an invalid frame, and returns err.
func (c *Conn) countError(err error) error {
	if errors.Is(err, ErrFrame) {
		c.limits.frameErrors.Add(1)
	}
	return err
}

// reserve counts more memory for the frame that is being read, and reports whether reading may go on.
func (c *Conn) reserve(bytes int) bool {
	if c.stranger == nil {
		return c.limits.bytes.Take(c.owner, int64(bytes), c.opts.MaxFrameBytes, share.TransferBytes)
	}
	c.stranger.hold(int64(bytes))
	return c.ctx.Err() == nil
}

// release reverses reserve for a connection that is not a stranger.
func (c *Conn) release(bytes int64) { c.limits.bytes.Give(c.owner, bytes) }

// routeCommand processes the command in the scratch: a response goes to its request, a request to the handler. If lent is true, the
// body lies in the read buffer. The held bytes are released afterwards.
func (c *Conn) routeCommand(cmd *Command, lent bool, held int64) error {
	if lent && c.startsBurst(cmd) {
		if b := c.collectBurst(cmd); b != nil {
			return c.routeBurst(b)
		}
	}
	place := c.placeOf(cmd)
	if place == Apart {
		cmd = c.detach(cmd, lent)
	}
	switch {
	case cmd.IsResponse():
		c.matchResponse(cmd)
		c.release(held)
	case place == InOrder:
		c.limits.handled.Add(1)
		c.answerHere(cmd, c.handle(cmd))
		c.release(held)
	case place == Quick:
		relieved := c.serveQuick(cmd)
		c.release(held)
		c.handlers.Done() // the connection may end now
		if relieved {
			return errRelieved
		}
	case c.opts.Sequential:
		c.serve(cmd)
		c.release(held)
	case !c.dispatch(task{conn: c, req: cmd, held: held}):
		return c.ctx.Err()
	}
	return nil
}

// detach returns a copy of the command in the scratch for another goroutine. A long request gets memory for [Conn.Recycle].
func (c *Conn) detach(cmd *Command, lent bool) *Command {
	if lent && !cmd.IsResponse() && len(cmd.Body) > smallRead {
		cmd.frame = c.limits.frames.get(len(cmd.Body))
		copy(cmd.frame, cmd.Body)
		cmd.Body, lent = cmd.frame, false
	}
	return c.scratch.taken(lent)
}

func (c *Conn) placeOf(cmd *Command) Place {
	if c.opts.Place == nil || cmd.IsResponse() {
		return Apart
	}
	place := c.opts.Place(cmd)
	if place == Quick && c.detached.Load() > 0 {
		return Apart
	}
	return place
}

// answerHere leaves an answer in the buffer. The answers to all requests from one read are sent in one write, before more
// is read.
func (c *Conn) answerHere(req, resp *Command) {
	c.answer(req, resp, false)
	c.unsent = true
}

// serveQuick calls the handler on the reading goroutine. It reports whether another goroutine has continued to read in the
// meantime. The caller removes the handler from the count.
func (c *Conn) serveQuick(req *Command) (relieved bool) {
	c.limits.handled.Add(1)
	c.assignTicket(req)
	turn := c.enterQuick()
	resp := c.handle(req)
	if c.leaveQuick(turn) {
		c.answer(req, resp, true)
		c.detached.Add(-1)
		return true
	}
	c.answerHere(req, resp)
	return false
}

// enterQuick counts a handler that starts on the reading goroutine, and returns its turn.
func (c *Conn) enterQuick() (turn int64) {
	c.handlers.Add(1)
	turn = c.here.turn.Add(1)
	c.opts.relief.handlerStarted()
	return turn
}

// leaveQuick ends a turn, and reports whether another goroutine reads by now.
func (c *Conn) leaveQuick(turn int64) (relieved bool) {
	return !c.here.turn.CompareAndSwap(turn, turn+1)
}

// flush writes the answers that answerHere has left in the buffer, before the reading goroutine waits for more.
func (c *Conn) flush() {
	if !c.unsent {
		return
	}
	c.unsent = false
	b := c.out.grab()
	if b == nil {
		return
	}
	err := c.write(b)
	c.out.release(b)
	if err != nil {
		c.unwritable(err)
	}
}

// dispatch passes a task to a worker. It returns false if the connection has ended.
func (c *Conn) dispatch(t task) bool {
	n := t.size()
	for range n {
		select {
		case c.slots <- struct{}{}: // a peer at its limit is not read any more
		case <-c.ctx.Done():
			c.release(t.held)
			return false
		}
	}
	if !c.limits.requests.Take(c.owner, int64(n), int64(c.opts.MaxInFlight), share.Requests) {
		t.refuse()
		t.free(n)
		return true
	}
	if t.burst == nil {
		c.assignTicket(t.req)
	} else {
		c.assignTicket(t.burst.requests...)
	}
	c.handlers.Add(1)
	c.opts.workers.do(t)
	return true
}

// assignTicket gives a request or a burst its ticket. The reading goroutine calls it once the handler is sure to run.
func (c *Conn) assignTicket(requests ...*Command) {
	if c.opts.Order == nil {
		return
	}
	var keys sequencer.Keys
	for _, req := range requests {
		keys |= c.opts.Order(req)
	}
	requests[0].ticket = c.line.Join(keys)
}

// serve calls the handler for one request and sends its answer.
func (c *Conn) serve(req *Command) {
	c.limits.handled.Add(1)
	c.answer(req, c.handle(req), true)
}

// NotSupported returns the answer to an unknown request code.
func NotSupported(req *Command) *Command {
	return req.Refuse(RequestCodeNotSupported, " request type %d not supported", req.Code)
}

func (c *Conn) handle(req *Command) (resp *Command) {
	defer req.ticket.Release()
	if c.opts.Handler == nil {
		return NotSupported(req)
	}
	defer func() {
		if v := recover(); v != nil {
			resp = c.afterPanic(req, v)
		}
	}()
	return c.opts.Handler(c.ctx, c, req)
}

// afterPanic logs the panic of a handler, and returns the answer.
func (c *Conn) afterPanic(req *Command, v any) *Command {
	c.opts.Logger.Error("handler panic", "code", req.Code, "peer", c.RemoteAddr(), "panic", v, "stack", string(debug.Stack()))
	return req.Refuse(SystemError, "internal error")
}

// answer sends resp, or an error if resp cannot be encoded. If wake is true, it wakes the writer.
func (c *Conn) answer(req, resp *Command, wake bool) {
	if resp == nil || req.IsOneway() {
		return
	}
	err := c.respond(c.ctx, req, resp, wake)
	if errors.Is(err, ErrFrame) {
		err = c.respond(c.ctx, req, req.Refuse(SystemError, "%v", err), wake)
	}
	if err != nil && c.ctx.Err() == nil && !errors.Is(err, ErrClosed) {
		c.opts.Logger.Warn("answer dropped", "code", req.Code, "peer", c.RemoteAddr(), "err", err)
	}
}
