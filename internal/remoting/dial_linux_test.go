package remoting

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// As in the Java client, heartbeats and the idle timeout find dead peers.
func TestClientSocketsHaveNoKeepAliveAndNoDelay(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	o, _, err := new(ClientOptions).withDefaults()
	require.NoError(t, err)
	c, err := o.Dial(t.Context(), l.Addr().String())
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	raw, err := c.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	option := func(level, name int) (value int) {
		require.NoError(t, raw.Control(func(fd uintptr) { value, err = syscall.GetsockoptInt(int(fd), level, name) }))
		require.NoError(t, err)
		return value
	}
	require.Zero(t, option(syscall.SOL_SOCKET, syscall.SO_KEEPALIVE))
	require.NotZero(t, option(syscall.IPPROTO_TCP, syscall.TCP_NODELAY))
}
