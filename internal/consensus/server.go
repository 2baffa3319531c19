package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/rocketstore/rocketstore/internal/wire/ownaddr"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/replica"
)

// listen opens the member's port, once DNS knows its address.
func (m *Member) listen(ctx context.Context) (net.Listener, error) {
	host, _, _ := net.SplitHostPort(m.opts.Self) // withDefaults has checked it
	var ip string
	err := ownaddr.Await(ctx, m.opts.Logger, func() (err error) {
		ip, err = ownaddr.Bindable(ctx, cmp.Or(m.opts.BindAddress, host))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := m.checkExposure(ip); err != nil {
		return nil, err
	}
	addr, _ := groupAddr(m.opts.Self, ip)
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}

// accept serves the member's port until the listener is closed.
func (m *Member) accept(l net.Listener) {
	protect.AcceptAll(m.ctx, l, m.opts.Logger, "cannot accept a connection of the group", func(conn net.Conn) {
		m.tasks.Go(func() { m.serve(m.own(conn)) })
	})
}

func (m *Member) serve(raw net.Conn) {
	conn, protected, err := protect.Accept(m.ctx, m.guard.keys, raw)
	if err != nil {
		m.logRefusal(raw, err)
		_ = raw.Close()
		return
	}
	if !protected && m.guard.state() == ProtectionSwitching {
		conn = closeAfter(m.guard.lenient, conn)
	}
	switch req := m.answer(conn, protected); req.Verb {
	case verbRaft:
		select {
		case m.incoming <- conn:
			return
		case <-m.ctx.Done():
		}
	case verbCall:
		m.serveCall(conn, protected)
	case verbRelay, verbForward:
		m.adopt(conn, req)
		return
	case verbCompare:
		m.serveCompare(conn)
	case verbCatalog:
		m.serveCatalog(conn, req.LogStart)
	case verbCompaction:
		m.serveCompaction(conn, req)
	case verbKept:
		_ = m.store.Load().SendKept(compareConn{conn, callTimeout}) // the other side logs a break
	case verbLog:
		_ = replica.Feed(m.ctx, m.Store(), conn, nil) // the other side logs a break
	}
	_ = conn.Close()
}

// answer handles the first request of a connection. It returns the request, or an empty one after a failure.
func (m *Member) answer(conn net.Conn, protected bool) request {
	var req request
	if conn.SetDeadline(time.Now().Add(callTimeout)) != nil {
		return request{}
	}
	if readFrame(conn, &req) != nil {
		return request{}
	}
	var resp response
	err := m.checkAllowed(conn, protected, req.Verb)
	m.logRefusal(conn, err)
	if err == nil {
		resp.Status, err = m.handle(req)
	}
	if err != nil {
		resp = response{Error: err.Error(), Final: !errors.Is(err, ErrNotLeader)}
	}
	writeErr := writeFrame(conn, resp) // a refusal is sent too
	if err != nil || writeErr != nil {
		return request{}
	}
	if conn.SetDeadline(time.Time{}) != nil {
		return request{}
	}
	return req
}

// logRefusal logs err if it is about the caller's credentials or address.
func (m *Member) logRefusal(conn net.Conn, err error) {
	if errors.Is(err, ErrCredentials) || errors.Is(err, ErrNotAllowed) {
		m.guard.refusals.Log(m.opts.Logger, "group", conn.RemoteAddr(), err)
	}
}

func (m *Member) checkAllowed(conn net.Conn, protected bool, verb string) error {
	ip, allowed := protect.Allows(m.opts.Allowed, conn)
	if !allowed {
		return fmt.Errorf("%s is %w", ip, ErrNotAllowed)
	}
	if !protected {
		return m.checkUnprotected(ip, verb)
	}
	return nil
}

func (m *Member) handle(req request) (Status, error) {
	switch req.Verb {
	case verbStatus:
		return m.Status(), nil
	case verbRaft, verbLog, verbCatalog, verbCompaction, verbKept:
		if req.Verb == verbCompaction && req.Part != nil && m.store.Load() != nil { // the caller may be the source that this member waits for
			return Status{}, m.checkCompare(req)
		}
		if m.raft.Load() == nil || req.ID != m.identity.ID {
			return Status{}, errors.New("the member is still starting, or has been replaced")
		}
		if req.Verb == verbCompaction {
			return Status{}, m.checkShare(req.LogStart)
		}
		return Status{Release: m.opts.release}, nil
	case verbCompare:
		return Status{}, m.checkCompare(req)
	case verbRelay, verbForward:
		return Status{}, m.checkRelay(req)
	case verbCall:
		return Status{}, m.checkCall(req)
	case verbVerify:
		if t := m.term.Load(); t != nil {
			return Status{}, t.Verify()
		}
		return Status{}, ErrNotLeader
	case verbAdd, verbRemove, verbTransfer:
		if t := m.term.Load(); t != nil {
			return Status{}, t.changeMembers(req)
		}
		return Status{}, ErrNotLeader
	}
	return Status{}, unknownRequest(req.Verb)
}

func unknownRequest(verb string) error { return fmt.Errorf("unknown request %q", verb) }

// own returns a connection that falls silent the moment its member stops.
func (m *Member) own(conn net.Conn) net.Conn { return closeAfter(m.ctx, conn) }

// boundConn is a connection that closes when a context ends. From that moment on it writes nothing.
type boundConn struct {
	net.Conn
	ctx    context.Context
	forget func() bool
}

func closeAfter(ctx context.Context, conn net.Conn) net.Conn {
	return &boundConn{conn, ctx, context.AfterFunc(ctx, func() { _ = conn.Close() })}
}

// NetConn returns the wrapped connection.
func (c *boundConn) NetConn() net.Conn { return c.Conn }

func (c *boundConn) Write(b []byte) (int, error) {
	if c.ctx.Err() != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func (c *boundConn) Close() error {
	c.forget()
	return c.Conn.Close()
}
