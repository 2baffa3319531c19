package replicated

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/wire/peerrpc"
)

// A member without a link answers as older releases do.
func TestAnOlderLeaderGetsForwardedSendsOnItsClientPort(t *testing.T) {
	longtest.Only(t)
	g, link := newGroup(t), &peerrpc.Link{Serves: func() bool { return false }}
	clients, err := net.Listen("tcp", g.opts[0].Self)
	require.NoError(t, err)
	defer clients.Close()
	g.start(0, 1)
	g.members[2], err = Start(peerrpc.WithLink(t.Context(), link), g.opts[2])
	require.NoError(t, err)
	t.Cleanup(func() { _ = g.members[2].Close(t.Context()) })
	g.awaitVoters(0, 1, 2)
	conn, err := link.Dial(t.Context(), "127.0.0.2:1")
	require.Error(t, err, "what came encrypted must not go on in plain text")

	link.Plain = true
	g.await("the connection", func() bool {
		g.transfer(0)
		conn, err = link.Dial(t.Context(), "127.0.0.2:1")
		return err == nil
	})
	require.Equal(t, g.opts[0].Self, conn.RemoteAddr().String())
	g.kill(0)
	_, err = io.ReadAll(conn)
	require.ErrorIs(t, err, net.ErrClosed, "a leader that hangs closes nothing")
}
