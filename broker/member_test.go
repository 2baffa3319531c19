package broker_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/namesrv"
	"github.com/rocketstore/rocketstore/network"
)

func TestClientsFindTheNextLeaderWithItsTopics(t *testing.T) {
	longtest.Only(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	names, err := namesrv.New(nil)
	require.NoError(t, err)
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = names.Serve(t.Context(), l) // it ends with the test
	}()
	t.Cleanup(func() { <-served })
	peers, members := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}, map[string]*broker.Member{}
	for _, self := range peers {
		o := &broker.Options{
			Name: "shop", Dir: t.TempDir(), Store: small("4.9").Store, Peers: peers, Self: self,
			NameServers: []string{l.Addr().String()}, ElectionTimeout: 200 * time.Millisecond,
		}
		o.Store.FS = nil
		m, err := broker.StartMember(t.Context(), o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		members[self] = m
	}
	c := newClient(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// send waits until a topic's route lists all running members, and sends to its master.
	send := func(routeOf string) (master string, offset int64) {
		require.Eventually(t, func() bool {
			resp, err := c.Call(ctx, l.Addr().String(), remoting.NewRequest(remoting.GetRouteByTopic, remoting.String("topic", routeOf)))
			if err != nil {
				return false
			}
			r, err := route.ParseTopic(resp.Body)
			if err != nil || len(r.Brokers) != 1 || len(r.Brokers[0].Addrs) != len(members) {
				return false
			}
			master = r.Brokers[0].Addrs[0]
			if resp, err = c.Call(ctx, master, outgoing{topic: "T", body: "x"}.request(remoting.SendMessageV2)); err != nil {
				return false
			}
			offset = resp.Fields.Reader().Int64("queueOffset")
			return resp.Code == remoting.Success
		}, time.Minute, 10*time.Millisecond)
		return master, offset
	}
	first, before := send("TBW102")
	require.NoError(t, members[first].Shutdown(ctx))
	require.NoError(t, members[first].Err())
	delete(members, first)
	second, after := send("T")
	require.NotEqual(t, first, second)
	require.Greater(t, after, before)

	// The name server has raft's term, by which it prefers this leader to the first.
	query := remoting.NewRequest(remoting.QueryDataVersion, remoting.String("clusterName", "DefaultCluster"),
		remoting.String("brokerName", "shop"), remoting.Int("brokerId", 0))
	query.Body, query.Version = []byte("{}"), remoting.Version500
	require.Eventually(t, func() bool {
		s := members[second].Status()
		query.Fields.Set("brokerAddr", s.Leader)
		resp, err := c.Call(ctx, l.Addr().String(), query)
		return err == nil && strings.Contains(string(resp.Body), fmt.Sprintf(`"stateVersion":%d,`, s.Term))
	}, time.Minute, 10*time.Millisecond)
}

func TestMemberOptionsAreChecked(t *testing.T) {
	a, b := testport.Addr(t), testport.Addr(t)
	for want, o := range map[string]broker.Options{
		"2 of the peers":      {Name: "n", Peers: []string{a, b}},
		"not among the peers": {Name: "n", Peers: []string{a}, Self: b},
		"want HOST:PORT":      {Name: "n", Peers: []string{a, "b"}},
		"listed twice":        {Name: "n", Peers: []string{a, b, b}, Self: a},
		"the port is set to":  {Name: "n", Peers: []string{a}, Self: a, Port: 1},
		"Store.LockWait":      {Name: "n", Peers: []string{a}, Store: rocketstore.Options{LockWait: time.Second}},
		"need one name":       {Peers: []string{a}},
		"brokerId":            {Name: "n", Peers: []string{a}, ID: 1},
		"bypass the access":   {Name: "n", Peers: []string{a}, ACLFile: "acl.yml", HAAllowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
		"TLS of the client":   {Name: "n", Peers: []string{a}, TLS: network.TLS{ClientAuth: "require"}},
		"remove members":      {Name: "n", Peers: []string{a}, BindAddress: "0.0.0.0", NoACL: true},
	} {
		o.Dir = t.TempDir()
		_, err := broker.StartMember(t.Context(), &o)
		require.ErrorContains(t, err, want)
	}
	_, err := broker.New(t.Context(), &broker.Options{Dir: t.TempDir(), Peers: []string{a}})
	require.ErrorContains(t, err, "StartMember")
}
