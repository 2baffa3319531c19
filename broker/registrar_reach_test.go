package broker_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/namesrv"
)

// cable leads to a name server and can be cut.
type cable struct {
	to      func(ctx context.Context, addr string) (net.Conn, error)
	rejects bool // a cut fails new connections at once
	cut     atomic.Bool
}

func (c *cable) dial(ctx context.Context, addr string) (net.Conn, error) {
	if c.cut.Load() && c.rejects {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	} else if c.cut.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := c.to(ctx, addr)
	return &cableConn{Conn: conn, cable: c}, err
}

// cableConn delivers nothing once it has lost a write, like TCP after a long backoff.
type cableConn struct {
	net.Conn
	cable *cable
	lost  atomic.Bool
}

func (c *cableConn) Write(b []byte) (int, error) {
	if c.cable.cut.Load() || c.lost.Load() {
		c.lost.Store(true)
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestRegistrationRecoversSoonAfterTheNetworkHeals(t *testing.T) {
	for _, rejects := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const addr = "one:9876"
			n := &nameServers{t: t, pipes: map[string]*testport.Pipe{}, all: map[string]*namesrv.Server{}, ended: map[string]chan error{}}
			n.start(addr)
			defer n.stop(addr)
			c, o := &cable{to: n.dial, rejects: rejects}, small("4.9")
			o.NameServers, o.Dial = []string{addr}, c.dial
			w := newWorld(t, o)
			defer w.stop()
			for _, seconds := range []time.Duration{40, 190, 200} {
				c.cut.Store(true)
				time.Sleep(seconds * time.Second)
				require.Zero(t, w.broker.Stats().Registered)
				c.cut.Store(false)
				time.Sleep(6 * time.Second)
				require.NotNil(t, n.topic(addr, "TBW102"))
			}
		})
	}
}

func TestALeaderWithoutANameServerHandsOver(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	names, err := namesrv.New(nil)
	require.NoError(t, err)
	pipe, served := testport.NewPipe(), make(chan struct{})
	go func() {
		defer close(served)
		_ = names.Serve(t.Context(), pipe) // it ends with the test
	}()
	t.Cleanup(func() { <-served })
	peers, cables := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}, map[*broker.Member]*cable{}
	for _, self := range peers {
		c := &cable{to: pipe.Dial}
		o := &broker.Options{
			Name: "shop", Dir: t.TempDir(), Store: small("4.9").Store, Peers: peers, Self: self, ElectionTimeout: 200 * time.Millisecond,
			NameServers: []string{"one:9876"}, Dial: c.dial,
		}
		o.Store.FS = nil
		m, err := broker.StartMember(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		cables[m] = c
	}
	masterOtherThan := func(old *broker.Member) (master *broker.Member) {
		require.Eventually(t, func() bool {
			for m := range cables {
				if b := m.Broker(); m != old && b != nil && b.Stats().Registered == 1 {
					master = m
				}
			}
			return master != nil
		}, 2*time.Minute, 10*time.Millisecond)
		return master
	}
	old := masterOtherThan(nil)
	cables[old].cut.Store(true)
	masterOtherThan(old)
	require.Eventually(t, func() bool { return old.Status().Hidden }, time.Minute, 10*time.Millisecond)
}
