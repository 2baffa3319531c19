package broker_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/network"
)

// formerLeader starts a group, and moves the lead from its first member to its second. The members' address needs no account,
// and only the first member still has the account "removed".
func formerLeader(t *testing.T) (former, leader *broker.Member) {
	const rules = "globalWhiteRemoteAddresses: [127.0.0.1]\naccounts:\n- {accessKey: producer, secretKey: secret123, defaultTopicPerm: PUB}\n"
	g := &memberSet{t: t, members: map[string]*broker.Member{}, client: newClient(t)}
	peers := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	secret := newSecret(t)
	control, err := consensus.NewClient(secret)
	require.NoError(t, err)
	for i, more := range []string{"- {accessKey: removed, secretKey: secret123, defaultTopicPerm: PUB}\n", "", ""} {
		o := small("4.9")
		o.HAProtection = secret
		o.Store.FS, o.Dir, o.Peers, o.Self, o.Tuning().Stalled, o.ElectionTimeout = nil, t.TempDir(), peers, peers[i], time.Hour, 2*time.Second
		o.ACL, o.ACLFile = true, filepath.Join(t.TempDir(), "rules.yml")
		require.NoError(t, os.WriteFile(o.ACLFile, []byte(rules+more), 0o600))
		m, err := broker.StartMember(t.Context(), &o)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Shutdown(t.Context())) })
		g.members[o.Self] = m
	}
	for _, addr := range peers[:2] {
		g.await(func() bool { return control.Transfer(t.Context(), peers, addr) == nil && g.put("First") == addr })
	}
	g.await(func() bool {
		resp, err := g.call(peers[0], remoting.NewRequest(remoting.GetBrokerConfig))
		return err == nil && remoting.FromFollower(resp)
	})
	return g.members[peers[0]], g.members[peers[1]]
}

func TestAFormerLeaderPassesOnewaySendsOnAsTheClients(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	former, leader := formerLeader(t)
	connect := func(account string) *remoting.Client {
		c, err := remoting.NewClient(&remoting.ClientOptions{
			Credentials: &network.Credentials{AccessKey: account, SecretKey: "secret123"},
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).DialContext(ctx, "tcp", addr)
			},
		})
		require.NoError(t, err)
		t.Cleanup(c.Close)
		return c
	}
	call := func(c *remoting.Client, language remoting.Language, m outgoing) *remoting.Command {
		req := m.request(remoting.SendMessage)
		req.Language = language
		resp, err := c.Call(t.Context(), former.Addr(), req)
		require.NoError(t, err)
		return resp
	}
	const n = 600
	c, last := connect("producer"), outgoing{topic: "T", body: strconv.Itoa(n)}
	require.Contains(t, call(connect("removed"), remoting.Go, last).Remark, "no account")
	require.True(t, remoting.FromFollower(call(c, remoting.Java, last)), "a client that reads the refusal finds the leader itself")
	for i := range n {
		require.NoError(t, c.Oneway(t.Context(), former.Addr(), outgoing{topic: "T", body: strconv.Itoa(i)}.request(remoting.SendMessageV2)))
	}
	resp := call(c, remoting.Go, last)
	require.Equal(t, strconv.Itoa(n), resp.Fields.Get("queueOffset"), resp.Remark)
	require.False(t, remoting.FromFollower(resp))
	store := leader.Broker().Store()
	for r, err := range store.Messages("T", 0, 0) {
		require.NoError(t, err)
		require.Equal(t, strconv.FormatInt(r.QueueOffset, 10), string(r.Body))
		require.Equal(t, "127.0.0.2", r.BornHost.Addr.String())
	}

	half := call(c, remoting.Go, outgoing{topic: "Paid", body: "x", sysFlag: 4, properties: "TRAN_MSG\x01true\x02PGROUP\x01PG\x02"})
	offset, err := strconv.ParseInt(half.Fields.Get("msgId")[16:], 16, 64)
	require.NoError(t, err)
	require.NoError(t, c.Oneway(t.Context(), former.Addr(), with(remoting.EndTransaction, "producerGroup", "PG", "commitOrRollback", "8",
		"commitLogOffset", strconv.FormatInt(offset, 10), "tranStateTableOffset", half.Fields.Get("queueOffset"))))
	require.Eventually(t, func() bool { _, ok := store.Queue("Paid", 0); return ok }, time.Minute, 5*time.Millisecond)
}
