package remoting

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// relief watches handlers that run on a connection's reading goroutine. They should be quick, but a disk may hang. If one
// takes long, another goroutine continues to read, and the requests that it reads run on goroutines of their own until the
// first handler is done.
type relief struct {
	ctx    context.Context // the server's context
	conns  func(yield func(c *Conn))
	active atomic.Bool // a goroutine is watching
	served atomic.Bool // a handler started since the last check
	all    sync.WaitGroup
}

const (
	// reliefEvery is the time between two checks, and about how long a handler may take.
	reliefEvery = 50 * time.Millisecond
	// reliefLooks is after how many looks without a handler the goroutine ends.
	reliefLooks = 20
)

// handlerStarted is called when a handler starts.
func (r *relief) handlerStarted() {
	if !r.served.Load() {
		r.served.Store(true)
	}
	if !r.active.Load() && r.active.CompareAndSwap(false, true) {
		r.all.Go(r.run)
	}
}

// run watches until no handler has started for a while. A handler that starts at that moment is either seen here or starts
// another goroutine.
func (r *relief) run() {
	for r.relieveSlow() {
		r.active.Store(false)
		if !r.served.Load() || !r.active.CompareAndSwap(false, true) {
			return
		}
	}
}

// relieveSlow gives each connection with a slow handler a new reader. It returns false if the server has ended.
func (r *relief) relieveSlow() bool {
	tick := time.NewTicker(reliefEvery)
	defer tick.Stop()
	var slow []*Conn
	for quiet := 0; quiet < reliefLooks; quiet++ {
		select {
		case <-tick.C:
		case <-r.ctx.Done():
			return false
		}
		if r.served.Swap(false) {
			quiet = 0
		}
		slow = slow[:0]
		r.conns(func(c *Conn) {
			if c.here.stillRunning() {
				slow = append(slow, c)
			}
		})
		for _, c := range slow {
			quiet = 0
			c.relieve()
		}
	}
	return true
}

// here describes the reading goroutine of a connection. Its turn counts the handlers that started there and is odd while
// one is running.
type here struct {
	turn atomic.Int64
	seen int64 // the turn at the last check; used by relief only
}

// stillRunning reports whether the handler of the last check is still running.
func (h *here) stillRunning() bool {
	turn := h.turn.Load()
	long := turn%2 != 0 && turn == h.seen
	h.seen = turn
	return long
}

// errRelieved ends a reading goroutine that was replaced by another one.
var errRelieved = errors.New("another goroutine reads")

// relieve lets another goroutine continue to read, unless the handler has just ended.
func (c *Conn) relieve() {
	c.detached.Add(1)
	if !c.here.turn.CompareAndSwap(c.here.seen, c.here.seen+3) { // no other handler can have this turn
		c.detached.Add(-1)
		return
	}
	c.frames.leave()
	c.scratch = &scratch{} // the old one belongs to the running handler
	c.opts.Logger.Debug("a request takes long; others of its connection go on", "peer", c.RemoteAddr())
	go func() {
		if err := c.readLoop(); !errors.Is(err, errRelieved) {
			c.ended <- err
		}
	}()
}
