package consensus

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// verbRelay is followed by the bytes of a client's connection. The request's Addr is the client's address.
//
// A follower relays whole connections instead of single calls, so the leader alone checks certificates, addresses and
// signatures. The leader trusts the stated address, because a caller that may use the group's port already controls the log.
const verbRelay = "relay"

// verbForward is verbRelay for requests in RocketMQ's remoting protocol.
const verbForward = "forward"

// relayCheckEvery is how often a relay checks that its other end still leads. A leader that hangs closes nothing.
const relayCheckEvery = time.Second / 2

// Relay passes a client's connection through the group's port to [Broker].Relayed of the leader. It closes the connection and
// returns nil when either side hangs up, the leader changes or ctx ends. After an error the connection is untouched.
// The error is [ErrNotLeader] if no other member is known to lead.
func (m *Member) Relay(ctx context.Context, client net.Conn) error {
	leader := m.leaderAddr()
	if leader == "" || leader == m.opts.Self {
		return ErrNotLeader
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks.Go(func() { m.watchLeader(ctx, leader, cancel) })
	conn, _, err := connect(ctx, m.from, leader, request{Verb: verbRelay, Addr: client.RemoteAddr().String()})
	if err != nil {
		return err
	}
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // both ends notice a break
		cancel()
	}
	tasks.Go(func() { pass(conn, client) })
	tasks.Go(func() { pass(client, conn) })
	<-ctx.Done()
	_, _ = client.Close(), conn.Close()
	return nil
}

// watchLeader calls end once a member no longer leads, or ctx ends.
func (m *Member) watchLeader(ctx context.Context, leader string, end func()) {
	for same := true; same; {
		same = wait.For(ctx, relayCheckEvery) && m.leaderAddr() == leader
	}
	end()
}

// DialLeader connects to the leader's broker for the client at an address. The leader may be this member. The connection closes when
// the leader changes.
func (m *Member) DialLeader(ctx context.Context, client string) (net.Conn, error) {
	leader := m.leaderAddr()
	if leader == "" {
		return nil, errors.New("the group has no leader")
	}
	conn, _, err := connect(ctx, m.from, leader, request{Verb: verbForward, Addr: client})
	if err != nil {
		return nil, err
	}
	watching, stop := context.WithCancel(m.ctx)
	c := &watchedConn{Conn: conn, stop: stop}
	c.watcher.Go(func() { m.watchLeader(watching, leader, func() { _ = conn.Close() }) })
	return c, nil
}

// watchedConn is a connection that its watcher closes.
type watchedConn struct {
	net.Conn
	stop    context.CancelFunc
	watcher sync.WaitGroup
}

func (c *watchedConn) Close() error {
	c.stop()
	c.watcher.Wait()
	return nil
}

// leaderAddr returns the address of the leader, or "".
func (m *Member) leaderAddr() string {
	r := m.raft.Load()
	if r == nil || m.ctx.Err() != nil {
		return ""
	}
	leader, _ := r.LeaderWithID()
	return hostPort(leader)
}

func (m *Member) checkRelay(req request) error {
	switch b := m.opts.Broker; {
	case b == nil, req.Verb == verbRelay && b.Relayed == nil:
		return errors.New("the member takes no connections that others pass on")
	case m.term.Load() == nil, req.Verb == verbForward && !b.Serves():
		return ErrNotLeader
	}
	_, err := netip.ParseAddrPort(req.Addr)
	return err
}

// adopt hands over a connection that has passed checkRelay.
func (m *Member) adopt(conn net.Conn, req request) {
	client, _ := netip.ParseAddrPort(req.Addr)
	if req.Verb == verbForward {
		m.opts.Broker.Forwarded(relayedConn{conn, client})
	} else {
		m.opts.Broker.Relayed(relayedConn{conn, client})
	}
}

// relayedConn is a connection from a follower that bears the address of the follower's client.
type relayedConn struct {
	net.Conn
	client netip.AddrPort
}

func (c relayedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.client) }
