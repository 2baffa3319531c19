package remoting

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Bursts lets a server handle consecutive requests from one read in one call. It never waits for further requests.
type Bursts struct {
	// Joins reports whether a request may be part of the burst that begins with first. It may be first itself.
	// The burst runs in the [Place] of first.
	Joins func(first, req *Command) bool
	// Handle is the [Handler] for two or more requests. It sets their answers, and may keep only the strings of the requests.
	Handle func(ctx context.Context, c *Conn, requests, answers []*Command)
}

// maxBurst limits the requests of a burst.
const maxBurst = 128

// burst holds decoded requests. Their bodies lie in the read buffer until own is called.
type burst struct {
	scratches         [maxBurst]scratch
	requests, answers []*Command
	bodies            []byte
}

// startsBurst reports whether cmd may begin a burst, because the next frame has arrived too.
func (c *Conn) startsBurst(cmd *Command) bool {
	return c.opts.Bursts.Joins != nil && !cmd.IsResponse() && c.frames.peek() != nil && c.opts.Bursts.Joins(cmd, cmd)
}

// collectBurst takes the requests that join first from the read buffer. It returns nil if there are none.
func (c *Conn) collectBurst(first *Command) *burst {
	b, ok := c.limits.bursts.Get().(*burst)
	if !ok {
		b = new(burst)
	}
	b.scratches[0].cmd = *first
	b.scratches[0].cmd.Fields = append(b.scratches[0].fields[:0], first.Fields...)
	b.requests = append(b.requests, &b.scratches[0].cmd)
	for frame := c.frames.peek(); frame != nil && len(b.requests) < min(maxBurst, c.opts.MaxInFlightPerConn); frame = c.frames.peek() {
		s := &b.scratches[len(b.requests)]
		cmd, err := s.decode(frame)
		if err != nil || cmd.IsResponse() || !c.opts.Bursts.Joins(first, cmd) { // the reading loop decodes it again
			s.clear()
			break
		}
		c.frames.skip(frame)
		b.requests = append(b.requests, cmd)
	}
	if len(b.requests) == 1 {
		c.releaseBurst(b)
		return nil
	}
	b.answers = append(b.answers, make([]*Command, len(b.requests))...)
	return b
}

func (c *Conn) releaseBurst(b *burst) {
	clear(b.scratches[:len(b.requests)])
	clear(b.answers)
	b.requests, b.answers = b.requests[:0], b.answers[:0]
	c.limits.bursts.Put(b)
}

// own copies the bodies out of the read buffer.
func (b *burst) own() {
	if b.bodies == nil {
		b.bodies = make([]byte, largeRead)
	}
	rest := b.bodies
	for _, req := range b.requests {
		n := copy(rest, req.Body)
		req.Body, rest = rest[:n:n], rest[n:]
	}
}

// routeBurst is routeCommand for a burst.
func (c *Conn) routeBurst(b *burst) error {
	if c.placeOf(b.requests[0]) == Apart {
		b.own()
		if !c.dispatch(task{conn: c, burst: b}) {
			return c.ctx.Err()
		}
		return nil
	}
	c.assignTicket(b.requests...)
	turn := c.enterQuick()
	defer c.handlers.Done()
	c.handleBurst(b)
	relieved := c.leaveQuick(turn)
	c.answerBurst(b, relieved)
	if relieved {
		c.detached.Add(-1)
		return errRelieved
	}
	c.unsent = true
	return nil
}

func (c *Conn) handleBurst(b *burst) {
	defer b.requests[0].ticket.Release()
	c.limits.handled.Add(int64(len(b.requests)))
	defer func() {
		if v := recover(); v != nil {
			refusal := c.afterPanic(b.requests[0], v) // each copy gets its request's number when it is sent
			for i := range b.answers {
				b.answers[i] = refusal
			}
		}
	}()
	c.opts.Bursts.Handle(c.ctx, c, b.requests, b.answers)
}

// answerBurst leaves the answers in the buffer, and releases the burst. If wake is true, it then wakes the writer.
func (c *Conn) answerBurst(b *burst, wake bool) {
	for i, req := range b.requests {
		c.answer(req, b.answers[i], false)
	}
	c.releaseBurst(b)
	if wake {
		wait.Signal(c.out.wake)
	}
}
