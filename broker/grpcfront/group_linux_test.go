package grpcfront_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

func TestEveryMemberLeadsToTheLeader(t *testing.T) {
	longtest.Only(t)
	names, peers := rocketstoretest.Start(t).NameServers(), []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	secret := network.Protection{SecretFile: filepath.Join(t.TempDir(), "secret")}
	require.NoError(t, os.WriteFile(secret.SecretFile, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	var members []*broker.Member
	var addrs []string
	for _, self := range peers {
		o := &broker.Options{
			Name: "shop", Dir: t.TempDir(), Store: smallStore(), Peers: peers, Self: self, NameServers: names,
			GRPC: grpcfront.New(), GRPCPort: -1, GRPCAutoTopics: true, ACL: true, ACLFile: rules(t, "127.0.0.1"),
		}
		o.HAProtection = secret
		m, err := broker.StartMember(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		members, addrs = append(members, m), append(addrs, m.GRPCAddr())
	}
	eventually := func(holds func() bool) { require.Eventually(t, holds, time.Minute, 20*time.Millisecond) }
	var leader int
	eventually(func() bool {
		leader = slices.IndexFunc(members, func(m *broker.Member) bool { return m.Broker() != nil })
		return leader >= 0 && !slices.ContainsFunc(members, func(m *broker.Member) bool { return !m.Status().Voter })
	})
	follower := addrs[(leader+1)%3]
	c := dial(t, follower, encrypted())
	require.Equal(t, "shop IPv4 "+follower, c.route("T", follower))
	require.Equal(t, "shop IPv4 192.0.2.2:1 192.0.2.1:1", c.route("T", "192.0.2.2:1", "192.0.2.1:1"))

	// The leader sees the client's address, not the follower's, which is free.
	stranger := dial(t, follower, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).DialContext(ctx, "tcp", addr)
	}))
	require.Equal(t, "UNAUTHORIZED", stranger.route("T"))

	// Beside another broker, the client's list may name that one too.
	other := startBroker(t, names...).GRPCAddr()
	want := "shop IPv4 " + strings.Join(slices.Sorted(slices.Values(addrs)), " ")
	eventually(func() bool {
		return c.route("T", follower, other) == want && dial(t, other).route("T", other, follower) == want
	})

	// The first timer comes while a member is down.
	require.NoError(t, members[leader].Shutdown(t.Context()))
	eventually(func() bool { return c.sendDelayed() != "" })
}
