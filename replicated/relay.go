package replicated

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/peerrpc"
)

// verbRelay is followed by the bytes of a client's connection. The request's Addr is the client's address.
//
// A follower relays whole connections instead of single calls, so the leader alone checks certificates, addresses and
// signatures. The leader trusts the stated address, because a caller that may use the group's port already controls the log.
const verbRelay = "relay"

// verbForward is verbRelay for requests in RocketMQ's remoting protocol; see [peerrpc.Link].
const verbForward = "forward"

// relayCheckEvery is how often a relay checks that its other end still leads. A leader that hangs closes nothing.
const relayCheckEvery = time.Second / 2

// Relay passes a client's connection through the group's port to [Options].Relayed of the leader. It closes the connection and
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

// offerForwarding completes the link that the caller of Start may have passed.
func (m *Member) offerForwarding() {
	if link := peerrpc.LinkOf(m.ctx); link != nil {
		link.Dial = m.dialLeader
	}
}

// dialLeader implements Dial of [peerrpc.Link]. The leader may be this member.
func (m *Member) dialLeader(ctx context.Context, client string) (net.Conn, error) {
	leader := m.leaderAddr()
	if leader == "" {
		return nil, errors.New("the group has no leader")
	}
	conn, resp, err := connect(ctx, m.from, leader, request{Verb: verbForward, Addr: client})
	if resp.Error == errNoForwarding.Error() && peerrpc.LinkOf(m.ctx).Plain {
		conn, err = m.dialClientPort(ctx, leader)
	}
	if err != nil {
		return nil, err
	}
	watching, stop := context.WithCancel(m.ctx)
	c := &watchedConn{Conn: conn, stop: stop}
	c.watcher.Go(func() { m.watchLeader(watching, leader, func() { _ = conn.Close() }) })
	return c, nil
}

// errNoForwarding is also the answer of the releases without verbForward.
var errNoForwarding = unknownRequest(verbForward)

func (m *Member) dialClientPort(ctx context.Context, leader string) (net.Conn, error) {
	if resp, err := callStatus(ctx, m.from, leader); !resp.Status.Serving { // it closes that port when it begins to serve
		return nil, errors.Join(ErrNotLeader, err)
	}
	return dial(ctx, m.from.addr, leader)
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
	switch link := peerrpc.LinkOf(m.ctx); {
	case req.Verb == verbForward && link == nil:
		return errNoForwarding
	case req.Verb == verbRelay && m.opts.Relayed == nil:
		return errors.New("the member takes no connections that others pass on")
	case m.term.Load() == nil, req.Verb == verbForward && !link.Serves():
		return ErrNotLeader
	}
	_, err := netip.ParseAddrPort(req.Addr)
	return err
}

// adopt hands over a connection that has passed checkRelay.
func (m *Member) adopt(conn net.Conn, req request) {
	client, _ := netip.ParseAddrPort(req.Addr)
	if req.Verb == verbForward {
		peerrpc.LinkOf(m.ctx).Adopt(relayedConn{conn, client})
	} else {
		m.opts.Relayed(relayedConn{conn, client})
	}
}

// relayedConn is a connection from a follower that bears the address of the follower's client.
type relayedConn struct {
	net.Conn
	client netip.AddrPort
}

func (c relayedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.client) }
