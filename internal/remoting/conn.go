package remoting

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Handler answers a request. It may be called from many goroutines. ctx ends when the connection closes. The result is sent
// to the peer unless the request is oneway; nil means no answer, or a later one through [Conn.Respond]. The handler may
// keep the request. A panic is logged and answered with SystemError.
type Handler func(ctx context.Context, c *Conn, req *Command) *Command

// Conn is one connection. Its methods may be called from many goroutines.
type Conn struct {
	nc     net.Conn
	opts   *connOptions
	limits *limits
	dialed string // the address that the client dialed; "" at a server
	src    *source
	frames *FrameReader
	out    *outbox
	direct direct

	ctx        context.Context // ends when the connection closes
	cancel     context.CancelFunc
	writerDone chan struct{} // closed when the writing goroutine ended
	ended      chan error    // the error of a reading goroutine that replaced the first one
	here       here          // the handler on the reading goroutine
	held       atomic.Int64  // set by Hold
	detached   atomic.Int32  // handlers whose goroutine no longer reads
	scratch    *scratch      // used by the reading goroutine only
	unsent     bool          // answerHere has left something in the buffer; used by the reading goroutine only
	stranger   *stranger     // nil once signed in; used by the reading goroutine only
	owner      share.Owner   // whose share of the limits it uses; set before it reads as a client
	seated     bool          // it counts in limits.seats
	handlers   sync.WaitGroup
	slots      chan struct{} // one token for each request being handled
	refusals   refusals
	line       sequencer.Line

	takesBinary, takesSpread atomic.Bool // set by recordExtensions

	once sync.Once // guards err
	err  error     // why the connection was closed; readable after ctx has ended

	helpers sync.WaitGroup // the goroutines for writing and for deadlines

	mu      sync.Mutex
	pending map[int32]*Pending // by opaque
	opaque  int32              // the last number used
	due     deadlines
	failed  bool // the pending requests were told that the connection has ended
}

// connOptions are shared by the connections of one server or client.
type connOptions struct {
	ServerOptions
	workers *workers // nil: each request has a goroutine of its own
	relief  *relief  // nil without Place
}

// limits count the resources that all connections of one server or client use together.
type limits struct {
	seats, bytes         share.Ledger // connections that are not strangers; bytes held by large frames
	requests             share.Ledger // being handled
	reads                atomic.Int64 // bytes of large read buffers
	waiting              atomic.Int64 // bytes that wait to be written
	handled, frameErrors atomic.Int64 // totals since the start
	bursts               sync.Pool    // *burst
	frames               spareFrames
}

// maxLargeReads limits the large read buffers of one server or client together, in bytes. When the limit is reached, other
// connections read into small buffers.
const maxLargeReads = 64 << 20

// add raises v by n unless that exceeds limit.
func add(v *atomic.Int64, n, limit int64) bool {
	if v.Add(n) <= limit {
		return true
	}
	v.Add(-n)
	return false
}

func newConn(ctx context.Context, nc net.Conn, o *connOptions, l *limits) *Conn {
	c := &Conn{
		nc: nc, opts: o, limits: l, out: newOutbox(o.WriteBuffer, &l.waiting, o.MaxWaiting),
		writerDone: make(chan struct{}), ended: make(chan error, 1), scratch: &scratch{},
		slots: make(chan struct{}, o.MaxInFlightPerConn), pending: map[int32]*Pending{},
	}
	c.ctx, c.cancel = context.WithCancel(ctx)
	c.src = &source{nc: nc, opts: o, born: time.Now()}
	c.src.touch()
	c.frames = NewFrameReader(c.src, o.MaxFrame)
	c.src.flush = c.flush
	c.frames.reserve = c.reserve
	c.frames.room = func(bytes int) bool { return c.stranger == nil && add(&l.reads, int64(bytes), maxLargeReads) }
	return c
}

// run serves the connection until it ends.
func (c *Conn) run() {
	c.helpers.Go(func() {
		c.writeLoop()
		<-c.ctx.Done()
		c.failAll()
	})
	stop := context.AfterFunc(c.ctx, func() { c.shut(ErrClosed) }) // the owner's context ended
	defer stop()
	err := c.readLoop()
	if errors.Is(err, errRelieved) {
		err = <-c.ended
	}
	c.flush() // the answers to the requests before an invalid frame
	if !errors.Is(err, errDraining) {
		c.shut(err)
	}
	c.handlers.Wait()
	c.out.finish()
	<-c.writerDone
	c.shut(err)
	c.direct.mu.Lock() // a late answer may still be counting its bytes
	c.out.forget()
	c.direct.mu.Unlock()
	c.frames.close()
	c.helpers.Wait()
	if c.opts.OnClose != nil {
		c.opts.OnClose(c)
	}
}

// shut ends the connection. Buffered bytes are dropped.
func (c *Conn) shut(err error) {
	c.once.Do(func() {
		c.err = err
		c.out.close(fmt.Errorf("%w: %w", ErrClosed, err))
		c.cancel()
		_ = c.nc.Close() // there is nothing left to send
	})
}

// Close ends the connection at once and returns without waiting. A second call does nothing.
func (c *Conn) Close() { c.shut(ErrClosed) }

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.ctx.Done() }

// Err returns the reason why the connection ended, or nil while it is open.
func (c *Conn) Err() error {
	if c.ctx.Err() == nil {
		return nil
	}
	c.shut(ErrClosed) // waits for a call in progress
	return c.err
}

// Waiting returns how many bytes wait to be sent.
func (c *Conn) Waiting() int64 { return c.out.waiting() }

// Hold adds bytes to the memory that the owner uses for answers in preparation, and returns the sum.
func (c *Conn) Hold(bytes int64) int64 { return c.held.Add(bytes) }

// RemoteAddr returns the peer's address as host:port.
func (c *Conn) RemoteAddr() string { return c.nc.RemoteAddr().String() }

// Dialed returns the address that the client used to open the connection, or "" at a server. A request to that address uses
// this connection. [Conn.RemoteAddr] may return a different text for the same peer.
func (c *Conn) Dialed() string { return c.dialed }

// RemoteAddrPort returns the peer's address. It is invalid if the peer has no address and port.
func (c *Conn) RemoteAddrPort() netip.AddrPort {
	if a, ok := c.nc.RemoteAddr().(*net.TCPAddr); ok {
		port := a.AddrPort()
		return netip.AddrPortFrom(port.Addr().Unmap(), port.Port())
	}
	return netip.AddrPort{}
}

// Respond sends a late answer to req, for which the handler returned nil. It returns after the answer is in the
// connection's buffer.
func (c *Conn) Respond(ctx context.Context, req, resp *Command) error {
	return c.respond(ctx, req, resp, true)
}

func (c *Conn) respond(ctx context.Context, req, resp *Command, wake bool) error {
	if req.IsOneway() {
		return nil
	}
	r := responseTo(req, resp)
	_, err := c.out.put(ctx, &r, wake, false)
	return err
}

func responseTo(req, resp *Command) Command {
	r := *resp
	r.Opaque, r.Codec, r.Flag = req.Opaque, req.Codec, r.Flag|FlagResponse
	return r
}

// Recycle lets a later frame use the memory of a large request. Nobody may use the request's body afterwards.
func (c *Conn) Recycle(req *Command) { c.limits.frames.recycle(req) }

// writeStep is how many bytes must be sent within one write timeout.
const writeStep = 256 << 10

func (c *Conn) writeLoop() {
	defer close(c.writerDone)
	for {
		b, done := c.out.drain()
		if done {
			return
		}
		if len(b) == 0 {
			select {
			case <-c.out.wake:
				// Let goroutines that are about to answer go first: one write then sends many answers.
				runtime.Gosched()
			case <-c.ctx.Done():
				return
			}
			continue
		}
		if err := c.write(b); err != nil {
			c.unwritable(err)
			return
		}
		c.out.give(b)
	}
}

// lingering is how long a connection that cannot be written any more is still read.
const lingering = 5 * time.Second

// unwritable ends a connection after a failed write. If the peer closed the connection, it is first read to its end:
// requests that the peer sent before are still there, and the peer does not know that the answer to the first one failed.
func (c *Conn) unwritable(err error) {
	if errors.Is(err, ErrSlow) {
		c.shut(err)
		return
	}
	c.out.close(fmt.Errorf("%w: %w", ErrClosed, err))
	c.src.hurry()
}

func (c *Conn) write(b []byte) error {
	for len(b) > 0 {
		if err := c.nc.SetWriteDeadline(time.Now().Add(c.opts.WriteTimeout)); err != nil {
			return err
		}
		n, err := c.nc.Write(b[:min(len(b), writeStep)])
		c.out.took(n)
		c.src.touch()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("%w: %d bytes waited for %v", ErrSlow, len(b), c.opts.WriteTimeout)
		}
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}
