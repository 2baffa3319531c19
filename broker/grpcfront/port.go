package grpcfront

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/messaging"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/budget"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

const (
	greetingTime = 10 * time.Second // from the accept to the end of the client's greeting
	// brokerWait is how long a connection waits for a broker that starts, or for an election. The client's calls wait with
	// it. A refusal would fail them, and make the client pause for longer each time.
	brokerWait = 5 * time.Second
	retryEvery = 50 * time.Millisecond
)

var (
	errFull     = errors.New("too many connections of this account or address: close some, or raise maxConnections")
	errEvicted  = errors.New("the connection has not signed in, and a newer one needs its place")
	errNoBroker = errors.New("the broker is starting or stopping")
)

// port accepts connections, and gives each to the broker's server or to the leader of its group.
//
// A member's port outlives the terms, and only its server changes. So a client may know any member, and one that connects
// during an election waits instead of failing. A follower relays the whole connection, so the leader alone checks
// certificates, addresses and signatures.
type port struct {
	opts     plug.PortOptions
	listener net.Listener
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	tasks    sync.WaitGroup
	server   atomic.Pointer[server] // nil while no broker serves here
	refusals protect.Refusals

	strangers budget.Pool  // counts the connections that have not signed in
	clients   share.Ledger // counts the others, except those that a follower relays

	mu   sync.Mutex
	open int
}

func newPort(l net.Listener, o *plug.PortOptions) *port {
	p := &port{opts: *o, listener: l, strangers: budget.Pool{Limit: budget.StrangerConns}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.tasks.Go(p.accept)
	return p
}

func (p *port) Addr() *net.TCPAddr { return p.listener.Addr().(*net.TCPAddr) }

func (p *port) Serve(ctx context.Context, b *plug.Broker) (stop func(context.Context)) {
	s := startServer(ctx, b, p.listener.Addr(), p.opts.Logger)
	p.server.Store(s)
	return func(ctx context.Context) {
		p.server.Store(nil)
		s.stop(ctx)
	}
}

func (p *port) Adopt(client net.Conn) { p.admit(client, false) }

func (p *port) Close() {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	_ = p.listener.Close() // it may be closed already
	p.tasks.Wait()
}

func (p *port) accept() {
	protect.AcceptAll(p.ctx, p.listener, p.opts.Logger, "cannot accept a gRPC connection", func(c net.Conn) { p.admit(c, p.opts.Relay != nil) })
}

// admit starts the work on a connection. At the limit, the oldest stranger makes room.
func (p *port) admit(raw net.Conn, mayRelay bool) {
	p.mu.Lock()
	if p.open >= p.opts.MaxConns {
		p.mu.Unlock()
		p.strangers.MakeRoom(p.opts.MaxConns)
		p.mu.Lock()
	}
	if p.ctx.Err() != nil {
		p.mu.Unlock()
		p.refuse(raw, net.ErrClosed)
		return
	}
	c := &counted{Conn: raw, port: p}
	c.seat = p.strangers.Open(func() { p.refuse(c, errEvicted) })
	p.open++
	p.tasks.Go(func() {
		defer context.AfterFunc(p.ctx, func() { _ = c.Close() })()
		if err := p.deliver(c, mayRelay); err != nil {
			p.refuse(c, err)
		}
	})
	p.mu.Unlock()
	c.seat.Add(1)
}

func (p *port) refuse(c net.Conn, why error) {
	if p.ctx.Err() == nil && !errors.Is(why, net.ErrClosed) {
		p.refusals.Log(p.opts.Logger, "gRPC", c.RemoteAddr(), why)
	}
	_ = c.Close()
}

// deliver waits until the client speaks and a broker serves, and connects the two.
func (p *port) deliver(c *counted, mayRelay bool) error {
	deadline := time.Now().Add(greetingTime)
	_ = c.SetDeadline(deadline) // fails only if the read does
	conn, encrypted, err := remoting.PeekTLS(c)
	if err != nil {
		return net.ErrClosed // health probes are not worth a line
	}
	err = errNoBroker
	for end := time.Now().Add(brokerWait); time.Now().Before(end) && p.ctx.Err() == nil; wait.For(p.ctx, retryEvery) {
		if s := p.server.Load(); s != nil {
			_ = c.SetDeadline(deadline)
			if conn, err = greet(p.ctx, conn, encrypted, &p.opts); err != nil {
				return err
			}
			_ = c.SetDeadline(time.Time{})
			return s.conns.put(visitor{conn, c})
		}
		if mayRelay {
			if p.relaysTooMany() {
				return errFull
			}
			c.seat.Close() // the leader limits strangers, and the time for the greeting
			_ = c.SetDeadline(time.Time{})
			if err = p.opts.Relay(p.ctx, conn); err == nil {
				return nil
			}
			err = fmt.Errorf("found no leader that serves gRPC: %w", err)
		}
	}
	return err
}

// relaysTooMany reports whether a follower has far more connections than its leader would keep. Only the leader sees their
// accounts, so this limit must leave room for all reserves.
func (p *port) relaysTooMany() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open > 2*(p.opts.MaxConns+budget.StrangerConns)
}

// counted is a connection that counts towards the port's limit until it is closed.
type counted struct {
	net.Conn
	port *port
	seat *budget.Share // in port.strangers

	// Guarded by port.mu.
	owner  *share.Owner // nil until it counts in port.clients
	closed bool
}

// visitor is a connection after its greeting.
type visitor struct {
	net.Conn
	raw *counted
}

var _ messaging.Visitor = visitor{}

func (v visitor) SignIn(o share.Owner) error {
	c, p := v.raw, v.raw.port
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	if !p.clients.Take(o, 1, int64(p.opts.MaxConns), share.Connections) {
		return errFull
	}
	c.owner = &o
	c.seat.Close()
	return nil
}

func (v visitor) Evict(why error) { v.raw.port.refuse(v.raw, why) }

func (c *counted) Close() error {
	c.port.mu.Lock()
	if !c.closed {
		c.closed = true
		c.port.open--
		if c.owner != nil {
			c.port.clients.Give(*c.owner, 1)
		}
		c.seat.Close()
	}
	c.port.mu.Unlock()
	if s := c.port.server.Load(); s != nil {
		defer s.service.Disconnected(c.RemoteAddr())
	}
	return c.Conn.Close()
}
