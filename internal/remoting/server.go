package remoting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
)

// ServerOptions configure a [Server]. The zero value, and nil, mean the defaults below.
type ServerOptions struct {
	// Handler answers the requests. Without it, every code is refused.
	Handler Handler
	// Sequential handles the requests of each connection one after the other, in the order in which they arrived. Otherwise
	// each request has a goroutine of its own.
	Sequential bool
	// Place chooses where a request is handled. Nil: each on its own goroutine.
	Place func(req *Command) Place
	// Order returns the keys of a request's [Command.Ticket], or 0 if it needs none. It may be nil.
	Order func(req *Command) sequencer.Keys
	// Bursts handles requests that arrive together in one call. It needs Place.
	Bursts Bursts
	// Screen, if set, makes each connection a stranger until [Conn.SignIn], and sees a stranger's requests before the handler.
	// Those are handled in order. Strangers have limits of their own, at which the oldest is closed; see package budget.
	Screen func(c *Conn, req *Command)
	// OnOpen and OnClose are called for each connection, possibly for several at once. OnClose is called once for each
	// OnOpen, after the last handler of the connection has returned.
	OnOpen, OnClose func(*Conn)
	// TLS configures encrypted connections. The zero value closes them.
	TLS ServerTLS
	// MaxFrame is the largest accepted L in bytes. Default [MaxFrame].
	MaxFrame int
	// MaxConns limits the connections. Further ones are closed at once. With Screen they displace a stranger instead, and are closed
	// when they sign in, unless their owner has a reserve left; see package share. Default 10 000.
	MaxConns int
	// MaxInFlight limits the requests being handled. Further ones are answered with SystemBusy. Default 16 384.
	MaxInFlight int
	// MaxInFlightPerConn limits the requests being handled for one connection. At the limit, the connection is not read.
	// Default 512.
	MaxInFlightPerConn int
	// MaxFrameBytes limits the memory of all frames above 64 KiB while they are read and handled. A connection that would
	// exceed it is closed. Default 512 MiB.
	MaxFrameBytes int64
	// WriteBuffer limits the bytes that wait to be written to one connection. Beyond it, senders wait. Default 1 MiB.
	WriteBuffer int
	// MaxWaiting limits the bytes that wait to be written to all connections together. Beyond it, each connection may have
	// only 64 KiB waiting. Default 256 MiB.
	MaxWaiting int64
	// Idle closes a connection on which nothing was read or written for this time. Default 120 s.
	Idle time.Duration
	// FrameTimeout closes a connection if a frame is not complete this long after its start. Default 30 s.
	FrameTimeout time.Duration
	// WriteTimeout closes a connection that accepts less than 256 KiB, or less than all waiting bytes, in this time.
	// Default 30 s.
	WriteTimeout time.Duration
	// HandshakeTimeout limits the TLS handshake. Default 10 s. The first byte may take as long as Idle.
	HandshakeTimeout time.Duration
	// SocketBuffer is the size of the kernel's send and receive buffers of each connection in bytes. Default 0: the
	// system's choice (Java: 65535 until 4.8).
	SocketBuffer int
	// Logger receives problems with connections. Default: discard.
	Logger *slog.Logger
}

// Place is where a request is handled.
type Place int

const (
	// Apart handles each request on a goroutine of its own.
	Apart Place = iota
	// InOrder handles a request before the next one of its connection is read. It is for requests that must not overtake
	// each other. The handler must not wait, and it may keep only the strings of the request.
	InOrder
	// Quick is like InOrder, for requests that take less time than the start of a goroutine. If one takes long all the
	// same, the connection's other quick requests are handled on goroutines of their own.
	Quick
)

func (o *ServerOptions) withDefaults() (ServerOptions, error) {
	d := *cmp.Or(o, &ServerOptions{})
	errs := []error{
		remedy.Default("MaxFrame", &d.MaxFrame, MaxFrame),
		remedy.Default("MaxConns", &d.MaxConns, 10_000),
		remedy.Default("MaxInFlight", &d.MaxInFlight, 16_384),
		remedy.Default("MaxInFlightPerConn", &d.MaxInFlightPerConn, 512),
		remedy.Default("MaxFrameBytes", &d.MaxFrameBytes, 512<<20),
		remedy.Default("WriteBuffer", &d.WriteBuffer, 1<<20),
		remedy.Default("MaxWaiting", &d.MaxWaiting, 256<<20),
		remedy.Default("Idle", &d.Idle, 120*time.Second),
		remedy.Default("FrameTimeout", &d.FrameTimeout, 30*time.Second),
		remedy.Default("WriteTimeout", &d.WriteTimeout, 30*time.Second),
		remedy.Default("HandshakeTimeout", &d.HandshakeTimeout, 10*time.Second),
	}
	d.Logger = cmp.Or(d.Logger, slog.New(slog.DiscardHandler))
	return d, errors.Join(append(errs, d.TLS.check())...)
}

// Server accepts connections and passes their requests to a handler.
type Server struct {
	opts      ServerOptions
	conn      connOptions
	limits    limits
	strangers strangers

	ctx    context.Context // its end stops everything at once
	cancel context.CancelFunc
	serves sync.WaitGroup // counts the connections

	mu        sync.Mutex
	stopping  bool
	listeners map[net.Listener]struct{}
	conns     map[*Conn]struct{}
	opening   map[net.Conn]struct{} // accepted connections, until the end of the handshake

	accepted, refused                         atomic.Int64
	warnedEvicted, warnedFrame, warnedCrowded atomic.Int64 // Unix seconds
}

// NewServer returns a server that does not listen yet. An error names the wrong options.
func NewServer(o *ServerOptions) (*Server, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("server options: %w", err)
	}
	s := &Server{opts: opts, listeners: map[net.Listener]struct{}{}, conns: map[*Conn]struct{}{}, opening: map[net.Conn]struct{}{}}
	s.conn = connOptions{ServerOptions: opts, workers: newWorkers()}
	s.conn.OnClose = s.closed
	s.strangers.conns.Limit, s.strangers.bytes.Limit = budget.StrangerConns, max(budget.StrangerBytes, strangerFrames*int64(opts.MaxFrame))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if opts.Place != nil {
		s.conn.relief = &relief{ctx: s.ctx, conns: s.each}
	}
	return s, nil
}

// Serve accepts connections from l until [Server.Shutdown] is called, or until ctx ends, which closes everything at once.
// It closes l and returns nil, or the error that ended accepting. It may be called for several listeners. After Shutdown,
// it only closes l.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	if !s.addListener(l) {
		return l.Close()
	}
	defer s.removeListener(l)
	stop := context.AfterFunc(ctx, func() { _ = s.Shutdown(ctx) }) // ctx has ended, so Shutdown does not wait
	defer stop()
	var pause time.Duration
	for {
		nc, err := l.Accept()
		switch {
		case err == nil:
			pause = 0
			s.accept(nc, &s.opts.TLS)
		case s.isStopping():
			s.serves.Wait()
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept: %w", err)
		default: // no descriptors left, or the connection was closed before it was accepted
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			s.opts.Logger.Warn("accept", "err", err, "retry", pause)
			wait.For(s.ctx, pause)
		}
	}
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopping {
		s.listeners[l] = struct{}{}
	}
	return !s.stopping
}

func (s *Server) removeListener(l net.Listener) {
	s.mu.Lock()
	delete(s.listeners, l)
	s.mu.Unlock()
	_ = l.Close() // closed already after a Shutdown
}

func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// Adopt serves a connection that another port has accepted and secured. It does not block.
func (s *Server) Adopt(nc net.Conn) { s.accept(nc, &ServerTLS{}) }

// accept starts a goroutine for a connection, or closes the connection if there are too many.
func (s *Server) accept(nc net.Conn, encryption *ServerTLS) {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := len(s.opening)+len(s.conns) >= s.opts.MaxConns
	if full && !s.stopping && s.opts.Screen != nil {
		s.strangers.conns.MakeRoom(s.opts.MaxConns)
		full = false
	}
	if s.stopping || full {
		s.refused.Add(1)
		_ = nc.Close() // nothing was sent yet
		return
	}
	s.accepted.Add(1)
	s.opening[nc] = struct{}{}
	ctx, end := context.WithCancelCause(s.ctx)
	var unknown *stranger
	if s.opts.Screen != nil {
		unknown = s.strangers.enter(func() {
			end(errEvicted)
			s.serves.Go(func() { _ = nc.Close() }) // a listener's own kind of connection may wait
		})
	}
	s.serves.Go(func() {
		defer end(nil)
		defer unknown.leave()
		s.work(ctx, nc, encryption, unknown)
		if errors.Is(context.Cause(ctx), errEvicted) {
			s.warnClosed(&s.warnedEvicted, nc, errEvicted)
		}
	})
}

// warnClosed logs why the server has closed a connection, unless last is less than a minute ago.
func (s *Server) warnClosed(last *atomic.Int64, nc net.Conn, why error) {
	if before, now := last.Load(), time.Now().Unix(); now-before >= 60 && last.CompareAndSwap(before, now) {
		s.opts.Logger.Warn("connection closed; repeats are not logged for a minute", "peer", nc.RemoteAddr().String(), "err", why)
	}
}

// work does the handshake of one connection and serves the connection until it ends.
func (s *Server) work(ctx context.Context, nc net.Conn, encryption *ServerTLS, unknown *stranger) {
	setBuffers(nc, s.opts.SocketBuffer)
	secured, err := encryption.secure(ctx, nc, s.opts.Idle, s.opts.HandshakeTimeout)
	var c *Conn
	s.mu.Lock()
	delete(s.opening, nc)
	if err == nil && s.stopping {
		err = errDraining
	}
	if err == nil {
		c = newConn(ctx, secured, &s.conn, &s.limits)
		c.stranger = unknown
		s.conns[c] = struct{}{}
	}
	s.mu.Unlock()
	if err != nil {
		level := slog.LevelDebug
		if errors.Is(err, errRefusedTLS) && ctx.Err() == nil {
			level = slog.LevelWarn
		}
		s.opts.Logger.Log(s.ctx, level, "connection refused", "peer", nc.RemoteAddr().String(), "err", err)
		_ = nc.Close() // the first error matters
		return
	}
	if s.opts.OnOpen != nil {
		s.opts.OnOpen(c)
	}
	c.run()
}

// each calls f for all open connections.
func (s *Server) each(f func(c *Conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		f(c)
	}
}

// setBuffers sets the kernel's buffers of a socket. If the kernel refuses a size, the connection works with its default.
func setBuffers(nc net.Conn, size int) {
	type socket interface {
		SetReadBuffer(bytes int) error
		SetWriteBuffer(bytes int) error
	}
	if s, ok := nc.(socket); ok && size > 0 {
		_ = s.SetReadBuffer(size)
		_ = s.SetWriteBuffer(size)
	}
}

func (s *Server) closed(c *Conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	if c.seated {
		s.limits.seats.Give(c.owner, 1)
	}
	if errors.Is(c.Err(), errCrowded) {
		s.refused.Add(1)
		s.warnClosed(&s.warnedCrowded, c.nc, errCrowded)
	}
	s.opts.Logger.Debug("connection closed", "peer", c.RemoteAddr(), "err", c.Err())
	if errors.Is(c.Err(), ErrFrame) || errors.Is(c.Err(), errOverload) {
		s.warnClosed(&s.warnedFrame, c.nc, c.Err())
	}
	if s.opts.OnClose != nil {
		s.opts.OnClose(c)
	}
}

// Shutdown stops accepting and reading, waits until the requests that were read are answered, and closes the connections.
// If ctx ends first, the remaining connections are closed at once, the contexts of their requests end, and Shutdown returns
// the context's error. It returns after all goroutines have ended. A second call waits for the same.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.stopping = true
	for l := range s.listeners {
		_ = l.Close() // Serve closes it again and reports the error
	}
	for nc := range s.opening {
		_ = nc.Close() // no request was read yet
	}
	for c := range s.conns {
		c.src.stop() // the connection ends after the requests that were read have been answered
	}
	s.mu.Unlock()
	done := make(chan struct{})
	go func() {
		s.serves.Wait()
		close(done)
	}()
	err := ctx.Err()
	if err == nil { // otherwise the select could choose at random
		select {
		case <-done:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	s.cancel()
	<-done
	s.conn.workers.close()
	if s.conn.relief != nil {
		s.conn.relief.all.Wait()
	}
	return err
}

// Close ends everything at once and waits for the goroutines.
func (s *Server) Close() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Shutdown(ctx) // the ended context is the purpose
}

// Waiting returns how many bytes wait to be written on all connections.
func (s *Server) Waiting() int64 { return s.limits.waiting.Load() }

// Stats are the figures of a server.
type Stats struct {
	Connections  int   // open now
	InFlight     int64 // requests being handled now; not counted if they are handled in sequence
	Accepted     int64 // connections since the start
	Refused      int64 // connections closed because there were too many
	Requests     int64 // requests since the start
	FrameErrors  int64 // connections closed because of invalid data
	LargeFrames  int64 // bytes in frames above 64 KiB now
	BytesWaiting int64 // bytes that wait to be written now
}

// Stats returns the current figures.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{
		Connections: len(s.opening) + len(s.conns), InFlight: s.limits.requests.Used(), Accepted: s.accepted.Load(), Refused: s.refused.Load(),
		Requests: s.limits.handled.Load(), FrameErrors: s.limits.frameErrors.Load(), LargeFrames: s.limits.bytes.Used(), BytesWaiting: s.Waiting(),
	}
}
