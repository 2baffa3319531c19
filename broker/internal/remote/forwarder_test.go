package remote

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// forwarderTo returns a forwarder whose leader appears after an election.
func forwarderTo(t *testing.T, election time.Duration, leader remoting.Handler) *Forwarder {
	server, err := remoting.NewServer(&remoting.ServerOptions{Handler: leader, Sequential: true})
	require.NoError(t, err)
	t.Cleanup(server.Close)
	began := time.Now()
	f := NewForwarder(func(context.Context, string) (net.Conn, error) {
		if time.Since(began) < election {
			return nil, net.ErrClosed
		}
		near, far := net.Pipe()
		server.Adopt(far)
		return near, nil
	}, slog.New(slog.DiscardHandler))
	t.Cleanup(f.Close)
	return f
}

func TestForwardedSendsOutlastAnElectionAndTheirFront(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored, began := make(chan byte, 20), time.Now()
		f := forwarderTo(t, time.Second, func(_ context.Context, _ *remoting.Conn, req *remoting.Command) *remoting.Command {
			resp := req.Reply(remoting.Success)
			if time.Since(began) < 2*time.Second {
				markFollower(resp)
			} else {
				stored <- req.Body[0]
			}
			return resp
		})
		stopped, stop := context.WithCancel(t.Context())
		stop()
		for i := range byte(10) {
			f.forward(stopped, "client", &remoting.Command{Flag: remoting.FlagOneway, Body: []byte{i}})
		}
		time.Sleep(time.Minute)
		require.Len(t, stored, 10)
		for i := range byte(10) {
			require.Equal(t, i, <-stored)
		}
		require.False(t, f.client.Connected("client"))
	})
}

func TestASendThatALeaderMayHaveStoredIsNotForwardedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen atomic.Int32
		f := forwarderTo(t, time.Minute, func(_ context.Context, c *remoting.Conn, _ *remoting.Command) *remoting.Command {
			seen.Add(1)
			c.Close()
			return nil
		})
		req := remoting.NewRequest(remoting.SendMessageV2)
		require.Nil(t, f.forward(t.Context(), "client", req), "no leader yet")
		time.Sleep(time.Minute)
		require.Contains(t, f.forward(t.Context(), "client", req).Remark, core.UnknownOutcome)
		require.EqualValues(t, 1, seen.Load())
	})
}
