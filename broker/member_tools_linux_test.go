package broker_test

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// Only Linux has more than one loopback address by default.
func TestARepeatedChangeFromAnotherAddressNeedsItsRights(t *testing.T) {
	longtest.Only(t)
	c := newClusterTool(t)
	c.lead(1)
	deletion, ownPassword := with(remoting.DeleteUser, "username", "RocketMQ"), userChange(remoting.UpdateUser, "admin", "next-secret", "")
	second, err := remoting.NewClient(&remoting.ClientOptions{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).DialContext(ctx, "tcp", addr)
	}})
	require.NoError(t, err)
	defer second.Close()
	repeat := func(req *remoting.Command) error {
		first := c.client
		require.NoError(t, c.run(req))
		defer func() { c.client = first }()
		c.client = second
		return c.run(req)
	}
	require.NoError(t, repeat(deletion))
	require.ErrorContains(t, repeat(ownPassword), "signature refused")
}
