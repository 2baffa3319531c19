package remoting

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Strangers take turns at large frames, so that many clients that connect at once do not evict each other. A turn's holder may
// never finish, so the wait ends when no holder has signed in for turnWait.
const turnWait, turnPoll = time.Second, 20 * time.Millisecond

// strangerFrames is the number of the largest frames that always fit into the strangers' memory.
const strangerFrames = 4

var (
	errEvicted = errors.New("connections that have not signed in are too many, or hold too much memory")
	errCrowded = errors.New("too many connections of this account or address: close some, or raise maxConnections")
)

// strangers holds what the connections of a server share until they sign in.
type strangers struct {
	conns, bytes budget.Pool
	turns        atomic.Int64 // the lengths of the frames that have a turn
	served       atomic.Int64 // how many of those have signed in
}

// stranger is one connection's part of that. Only its reading goroutine uses it.
type stranger struct {
	seat, bytes *budget.Share
	held        int64 // for the current request
	all         *strangers
	turn        int64 // its part of all.turns
}

func (all *strangers) enter(evict func()) *stranger {
	s := &stranger{seat: all.conns.Open(evict), bytes: all.bytes.Open(evict), all: all}
	s.seat.Add(1)
	return s
}

func (s *stranger) hold(bytes int64) {
	s.held += bytes
	s.bytes.Add(bytes)
}

// release ends a request.
func (s *stranger) release() {
	if s.held > 0 {
		s.hold(-s.held)
	}
	s.all.turns.Add(-s.turn)
	s.turn = 0
}

// awaitTurn waits for the room for a large frame. It leaves an eighth of the memory to small ones.
func (s *stranger) awaitTurn(ctx context.Context, length int64) {
	for served, since := s.all.served.Load(), time.Now(); ctx.Err() == nil && time.Since(since) < turnWait; {
		if add(&s.all.turns, length, s.all.bytes.Limit/8*7) {
			s.turn = length
			return
		}
		wait.For(ctx, turnPoll)
		if now := s.all.served.Load(); now != served {
			served, since = now, time.Now()
		}
	}
}

func (s *stranger) leave() {
	if s != nil {
		s.release()
		s.seat.Close()
		s.bytes.Close()
	}
}

// SignIn lifts the limits of a stranger. Only OnOpen, Screen and the handler of a sequential server may call it.
// It closes the connection if its owner has too many.
func (c *Conn) SignIn(o share.Owner) {
	if !c.Keep(o) {
		return
	}
	if s := c.stranger; s != nil && s.turn > 0 {
		s.all.served.Add(1)
	}
	c.stranger.leave()
	c.stranger = nil
}

// Keep is like [Conn.SignIn], but only keeps a stranger from making room for new connections. It reports whether the
// connection may stay.
func (c *Conn) Keep(o share.Owner) bool {
	if c.stranger == nil || c.seated {
		return true
	}
	if !c.limits.seats.Take(o, 1, int64(c.opts.MaxConns), share.Connections) {
		c.shut(errCrowded)
		return false
	}
	c.owner, c.seated = o, true
	c.stranger.seat.Close()
	return true
}

// serveStranger answers one request after the other, until the connection signs in.
func (c *Conn) serveStranger() error {
	s := c.stranger
	for c.stranger != nil {
		cmd, lent, err := c.readFromStranger()
		if err != nil {
			return c.countError(err)
		}
		if !cmd.IsResponse() { // nothing is asked of a stranger
			c.opts.Screen(c, cmd)
			if err := c.ctx.Err(); err != nil {
				return err
			}
			if c.stranger == nil {
				return c.routeFirst(cmd, lent)
			}
			c.limits.handled.Add(1)
			c.answerHere(cmd, c.handle(c.scratch.taken(lent)))
		}
		c.scratch.clear()
		if waiting := c.Waiting(); waiting > smallRead { // less is written before the next read
			s.hold(waiting)
			c.flush()
		}
		s.release()
	}
	return nil
}

// readFromStranger reads a command. Its memory counts toward the limit of strangers.
func (c *Conn) readFromStranger() (cmd *Command, lent bool, err error) {
	c.src.await()
	if err := c.ctx.Err(); err != nil {
		return nil, false, err
	}
	if err := c.frames.wait(); err != nil {
		return nil, false, err
	}
	c.src.expect()
	length, err := c.frames.length()
	if err != nil {
		return nil, false, err
	}
	s := c.stranger
	if length > firstStep {
		s.awaitTurn(c.ctx, int64(length))
	}
	if length > smallRead {
		s.hold(int64(min(length, firstStep))) // reserve counts the rest
	}
	frame, lent, err := c.frames.content(length)
	if err != nil {
		return nil, false, err
	}
	if !lent && !c.reserve(min(int(binary.BigEndian.Uint32(frame)&maxHeader), length)) { // decoding copies the header
		return nil, false, errOverload
	}
	cmd, err = c.scratch.decode(frame)
	return cmd, lent, err
}

// routeFirst routes the request that has signed in.
func (c *Conn) routeFirst(cmd *Command, lent bool) error {
	held := max(len(cmd.Body)-firstStep, 0)
	if !c.reserve(held) {
		return errOverload
	}
	err := c.routeCommand(cmd, lent, int64(held))
	if err == nil {
		c.scratch.clear()
	}
	return err
}
