package remoting

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/network"
)

// ClientOptions configure a [Client]. The zero value, and nil, mean the defaults below.
type ClientOptions struct {
	// Dial opens a connection. Default: TCP without delay and without keep-alive.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// TLS, if not nil, encrypts every connection. If it has no ServerName, the host of the address is used.
	TLS *tls.Config
	// Handler answers requests from servers (39, 40, 220, …). Without it they are refused.
	Handler Handler
	// Credentials, if not nil, sign every request.
	Credentials *network.Credentials
	// OnClose is called after a connection has ended.
	OnClose func(addr string, c *Conn)
	// ConnectTimeout limits the time for connecting, including the wait for another goroutine that connects to the same
	// address. Default 3 s.
	ConnectTimeout time.Duration
	// MaxAsync and MaxOneway limit the asynchronous and oneway requests in flight. Oneway requests count until they are in
	// a connection's buffer. Default 65 535 each.
	MaxAsync, MaxOneway int
	// Limits for each connection, as in [ServerOptions].
	MaxFrame, WriteBuffer, SocketBuffer int
	Idle                                time.Duration
	// Logger receives problems with connections. Default: discard.
	Logger *slog.Logger
}

func (o *ClientOptions) withDefaults() (ClientOptions, connOptions, error) {
	d := *cmp.Or(o, &ClientOptions{})
	s, err := (&ServerOptions{
		Handler: d.Handler, MaxFrame: d.MaxFrame, WriteBuffer: d.WriteBuffer, Idle: d.Idle, Logger: d.Logger,
		MaxWaiting: math.MaxInt64, // only each connection has a limit
	}).withDefaults()
	if d.ConnectTimeout < 0 || d.MaxAsync < 0 || d.MaxOneway < 0 {
		err = errors.Join(err, errors.New("ConnectTimeout, MaxAsync or MaxOneway is negative"))
	}
	d.ConnectTimeout = cmp.Or(d.ConnectTimeout, 3*time.Second)
	d.MaxAsync = cmp.Or(d.MaxAsync, 65_535)
	d.MaxOneway = cmp.Or(d.MaxOneway, 65_535)
	d.Logger = s.Logger
	if d.Dial == nil {
		dialer := &net.Dialer{KeepAlive: -1}
		d.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) }
	}
	return d, connOptions{ServerOptions: s}, err
}

// Client keeps one connection for each address and sends requests through it. Its methods may be called from many
// goroutines.
type Client struct {
	opts   ClientOptions
	conn   connOptions
	limits limits
	async  chan struct{} // one token for each asynchronous request in flight
	oneway chan struct{}

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	work   sync.WaitGroup // connection attempts and connections

	mu    sync.Mutex
	links map[string]*link

	connects atomic.Int64
}

// link is the connection to one address, or a connection attempt. conn or err is set under the client's lock before ready
// is closed.
type link struct {
	ready chan struct{}
	conn  *Conn
	err   error
}

// NewClient returns a client without connections. An error names the wrong options.
func NewClient(o *ClientOptions) (*Client, error) {
	opts, conn, err := o.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("client options: %w", err)
	}
	c := &Client{
		opts: opts, conn: conn, links: map[string]*link{},
		async: make(chan struct{}, opts.MaxAsync), oneway: make(chan struct{}, opts.MaxOneway),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Recycle lets a later frame use the memory of a large response. Nobody may use the response's body afterwards.
func (c *Client) Recycle(resp *Command) { c.limits.frames.recycle(resp) }

// Conn returns the connection to addr. It connects if there is no connection or if the connection has ended. Several
// callers share one attempt. An error matches [ErrConnect], [ErrClosed] or the context's error.
func (c *Client) Conn(ctx context.Context, addr string) (*Conn, error) {
	l, err := c.link(addr)
	if err != nil {
		return nil, err
	}
	select {
	case <-l.ready:
		return l.conn, l.err
	default:
	}
	timeout := time.NewTimer(c.opts.ConnectTimeout)
	defer timeout.Stop()
	select {
	case <-l.ready:
		return l.conn, l.err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %s: %w", ErrConnect, addr, ctx.Err())
	case <-timeout.C:
		return nil, fmt.Errorf("%w: %s: not within %v", ErrConnect, addr, c.opts.ConnectTimeout)
	}
}

// link returns the link to addr, or starts to connect.
func (c *Client) link(addr string) (*link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil, fmt.Errorf("client: %w", ErrClosed)
	}
	l := c.links[addr]
	if l == nil || l.ended() {
		l = &link{ready: make(chan struct{})}
		c.links[addr] = l
		c.work.Go(func() { c.connect(addr, l) })
	}
	return l, nil
}

// ended reports whether the link had a connection that has ended.
func (l *link) ended() bool {
	select {
	case <-l.ready:
		return l.err != nil || l.conn.Err() != nil
	default:
		return false
	}
}

// connect opens the connection of l and then serves it until it ends.
func (c *Client) connect(addr string, l *link) {
	c.connects.Add(1)
	ctx, cancel := context.WithTimeout(c.ctx, c.opts.ConnectTimeout)
	nc, err := c.dial(ctx, addr)
	cancel()
	var conn *Conn
	if err == nil {
		conn = newConn(c.ctx, nc, &c.conn, &c.limits)
		conn.dialed = addr
	}
	c.finishConnect(addr, l, conn, err)
	if conn == nil {
		return
	}
	conn.run()
	c.drop(addr, l)
	c.opts.Logger.Debug("connection closed", "peer", addr, "err", conn.Err())
	if c.opts.OnClose != nil {
		c.opts.OnClose(addr, conn)
	}
}

// finishConnect tells the goroutines that wait for l how the connection attempt ended.
func (c *Client) finishConnect(addr string, l *link, conn *Conn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil:
		l.err = fmt.Errorf("%w: %s: %w", ErrConnect, addr, err)
		if c.links[addr] == l {
			delete(c.links, addr)
		}
	case c.links[addr] != l: // disconnected in the meantime
		l.err = fmt.Errorf("%w: %s: %w", ErrConnect, addr, ErrClosed)
		conn.Close()
	default:
		l.conn = conn
	}
	close(l.ready)
}

func (c *Client) dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := c.opts.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	setBuffers(nc, c.opts.SocketBuffer)
	if c.opts.TLS == nil {
		return nc, nil
	}
	cfg := c.opts.TLS
	if cfg.ServerName == "" && !cfg.InsecureSkipVerify {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, errors.Join(err, nc.Close())
		}
		cfg = cfg.Clone()
		cfg.ServerName = host
	}
	secured := tls.Client(nc, cfg)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = nc.Close() // the first error matters
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return secured, nil
}

func (c *Client) drop(addr string, l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.links[addr] == l {
		delete(c.links, addr)
	}
}

// Disconnect closes the connection to addr, if there is one. Its requests fail.
func (c *Client) Disconnect(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.links[addr]; l != nil {
		delete(c.links, addr)
		if l.conn != nil {
			l.conn.Close()
		}
	}
}

// Reset is Disconnect for a peer that does not answer. It discards what TCP has not delivered, which could otherwise
// arrive minutes later.
func (c *Client) Reset(addr string) {
	var nc net.Conn
	if conn := c.current(addr); conn != nil {
		nc = conn.nc
	}
	if secured, ok := nc.(*tls.Conn); ok {
		nc = secured.NetConn()
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = errors.Join(tcp.SetLinger(0), tcp.Close()) // it may be closed already
	}
	c.Disconnect(addr)
}

// Call sends a request and waits for the answer, whatever its code is. The errors are those of [Client.Conn] and
// [Conn.Call].
func (c *Client) Call(ctx context.Context, addr string, req *Command) (*Command, error) {
	conn, err := c.Conn(ctx, addr)
	if err != nil {
		return nil, err
	}
	return conn.Call(ctx, c.sign(req))
}

// sign returns req, or a signed copy of it.
func (c *Client) sign(req *Command) *Command {
	if c.opts.Credentials == nil {
		return req
	}
	r := *req
	r.Fields = append(make(Fields, 0, len(req.Fields)+3), req.Fields...)
	Sign(&r, c.opts.Credentials)
	return &r
}

// Begin sends a request. w receives the outcome, at the latest at the context's deadline; without a deadline Begin waits as
// long as the connection lives. Begin does not wait for the answer, but it may wait for a connection, and for room if the
// peer is slow. It may return before or after the outcome. After Begin has returned, the end of the context has no effect;
// use [Pending.Abort]. If Begin returns an error, one of those of [Client.Call], w is not called. Requests to one address
// are sent in the order of the calls.
func (c *Client) Begin(ctx context.Context, addr string, req *Command, p *Pending, w Waiter) error {
	conn, err := c.Conn(ctx, addr)
	if err != nil {
		return err
	}
	until, _ := ctx.Deadline()
	return conn.startCall(ctx, c.sign(req), p, w, until)
}

// Async is Begin for requests whose number is limited: if the context ends before a permit is free, the error matches
// [ErrTooManyRequests]. Async waits for room only if 32 times WriteBuffer waits to be written. A slow peer therefore does
// not block the caller, and the order of the calls is kept.
func (c *Client) Async(ctx context.Context, addr string, req *Command, p *Pending, w Waiter) error {
	if err := acquire(ctx, c.async); err != nil {
		return err
	}
	p.permits = c.async
	err := c.Begin(ctx, addr, req, p, w)
	if err != nil {
		p.permits = nil
		<-c.async
	}
	return err
}

// Abort is [Pending.Abort] for all requests of an owner that wait for an answer.
func (c *Client) Abort(owner any, cause error) {
	var conns []*Conn
	c.mu.Lock()
	for _, l := range c.links {
		if l.conn != nil {
			conns = append(conns, l.conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range conns {
		conn.abort(owner, cause)
	}
}

// acquire takes a permit and waits for one until the context ends. If the context has already ended, it does not wait.
func acquire(ctx context.Context, permits chan struct{}) error {
	select {
	case permits <- struct{}{}:
		return nil
	default:
	}
	select {
	case permits <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: limit %d: %w", ErrTooManyRequests, cap(permits), ctx.Err())
	}
}

// Oneway sends a request that has no answer. It returns after the request is in the connection's buffer.
func (c *Client) Oneway(ctx context.Context, addr string, req *Command) error {
	if err := acquire(ctx, c.oneway); err != nil {
		return err
	}
	defer func() { <-c.oneway }()
	conn, err := c.Conn(ctx, addr)
	if err != nil {
		return err
	}
	return conn.Oneway(ctx, c.sign(req))
}

// Connected reports whether there is a connection to addr.
func (c *Client) Connected(addr string) bool {
	conn := c.current(addr)
	return conn != nil && conn.Err() == nil
}

// current returns the latest connection to addr, which may have ended, or nil. It does not connect.
func (c *Client) current(addr string) *Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.links[addr]; l != nil {
		return l.conn
	}
	return nil
}

// Connects returns the number of connection attempts so far.
func (c *Client) Connects() int64 { return c.connects.Load() }

// Close closes the connections and fails all requests that wait for an answer. It returns after all goroutines have ended.
// A second call does nothing. A [Waiter] must not call it.
func (c *Client) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.work.Wait()
}
