package namesrv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// ErrClosed is returned by Serve after Shutdown.
var ErrClosed = errors.New("name server closed")

// errNoServer is returned by the methods of a nil server.
var errNoServer = errors.New("invalid argument: no name server")

// Server is a name server. Its methods may be called from many goroutines.
type Server struct {
	opts   Options // set by New; opts.live has the settings that may change
	tables *tables
	kv     *kvStore
	net    *remoting.Server

	// decoding limits how many registrations are decoded at the same time, because each may take maxInflated.
	decoding chan struct{}
	figures  figures

	start  sync.Once // starts the timers
	began  atomic.Int64
	stop   context.CancelFunc
	ctx    context.Context // for the timers
	timers sync.WaitGroup

	serving remoting.Serving

	mu   sync.Mutex
	live Options // the settings that updateConfig may change and getConfig prints
}

// New loads the key-value configuration and returns a server that does not listen yet. After an error, which names the
// wrong options or file, nothing is left behind.
func New(o *Options) (*Server, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("name server options: %w", err)
	}
	s := &Server{opts: opts, live: opts, tables: newTables(), decoding: make(chan struct{}, 4)}
	if s.kv, err = openKV(opts.kvConfigPath, opts.Logger); err != nil {
		return nil, err
	}
	encryption, err := remoting.ServerTLSOf(&opts.TLS, opts.Logger)
	if err != nil {
		return nil, fmt.Errorf("name server options: %w", err)
	}
	s.net, err = remoting.NewServer(&remoting.ServerOptions{
		Handler: s.handle, Sequential: true, OnClose: s.connectionLost, TLS: encryption, MaxFrame: opts.maxFrame,
		MaxConns: opts.maxConns, Idle: opts.idle, Logger: opts.Logger,
		Screen: func(c *remoting.Conn, _ *remoting.Command) { c.Keep(share.At(c.RemoteAddrPort())) }, // only a registration signs in
	})
	if err != nil {
		return nil, fmt.Errorf("name server options: %w", err)
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s, nil
}

// Serve answers requests on l until [Server.Shutdown] is called, and then returns nil, or until ctx ends, which closes
// everything at once. It closes l. The timers start with the first call. It may be called for several listeners.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	if s == nil {
		return errNoServer
	}
	if !s.serving.Enter() {
		return errors.Join(ErrClosed, l.Close())
	}
	defer s.serving.Leave()
	s.start.Do(s.startTimers)
	s.opts.Logger.Info("name server listens", "addr", l.Addr().String())
	err := s.net.Serve(ctx, l)
	if ctx.Err() != nil {
		_ = s.Shutdown(ctx) // for the timers; the network is closed already
	}
	return err
}

// Ready reports whether the server answers requests.
func (s *Server) Ready() bool {
	return s.serving.Ready()
}

// Shutdown stops the network after the requests that were read have been answered, and then the timers. If ctx ends first,
// the rest is closed at once and the context's error is returned. No goroutine is left afterwards. A second call waits for
// the same.
func (s *Server) Shutdown(ctx context.Context) error {
	if s == nil {
		return errNoServer
	}
	if s.serving.End() {
		s.opts.Logger.Info("name server stops")
	}
	err := s.net.Shutdown(ctx)
	s.stop()
	s.start.Do(func() {}) // prevents a later start of the timers
	s.timers.Wait()
	return err
}

// startTimers starts the scan and the periodic print.
func (s *Server) startTimers() {
	s.began.Store(s.opts.now().UnixNano())
	s.every(5*time.Second, s.opts.ScanEvery, s.scan)
	s.every(s.opts.printEvery, s.opts.printEvery, s.print)
}

// every calls f after the time first, and then once in each period until the server stops.
func (s *Server) every(first, period time.Duration, f func()) {
	s.timers.Go(func() { remoting.Every(s.ctx, first, period, nil, f) })
}

// scan removes the brokers that have not reported in time, and closes their connections.
func (s *Server) scan() {
	gone, conns := s.tables.expired(s.opts.now(), s.opts.BrokerTimeout)
	for _, who := range gone {
		s.report(brokerExpired, who)
	}
	for _, c := range conns {
		c.Close()
	}
}

// connectionLost removes the brokers whose latest report came through c.
func (s *Server) connectionLost(c *remoting.Conn) {
	for _, who := range s.tables.lost(c) {
		s.report(brokerLost, who)
	}
}

// print writes the tables to the log.
func (s *Server) print() {
	log := s.opts.Logger
	if !log.Enabled(s.ctx, slog.LevelDebug) {
		return
	}
	s.tables.print(log)
	s.kv.print(log)
}

// settled reports whether the tables had time to fill, if waitForService requires it.
func (s *Server) settled() bool {
	return !s.current().waitForService || s.opts.now().Sub(time.Unix(0, s.began.Load())) >= s.opts.waitTime
}
