package consensus

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

func TestAForwardedConnectionNamesItsClientAndEndsWithTheLeader(t *testing.T) {
	longtest.Only(t)
	adopted := make(chan net.Conn, 1)
	g := startGroup(t, func(_ int, o *Options) {
		o.Broker = &Broker{Differs: func() string { return "" }, Serves: func() bool { return true }, Forwarded: func(c net.Conn) { adopted <- c }}
	})
	var conn net.Conn
	g.await("the connection", func() bool {
		g.transfer(0)
		var err error
		conn, err = g.members[2].DialLeader(t.Context(), "127.0.0.2:1")
		return err == nil
	})
	defer conn.Close()
	require.Equal(t, "127.0.0.2:1", (<-adopted).RemoteAddr().String())
	g.transfer(1)
	_, err := io.ReadAll(conn)
	require.ErrorIs(t, err, net.ErrClosed, "a leader that hangs closes nothing")
}
