package consensus

import (
	"context"
	"crypto/rand"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/network"
)

func newSecret(t *testing.T) network.Protection {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(rand.Text()+rand.Text()), 0o600))
	return network.Protection{SecretFile: file}
}

func (g *group) clientWith(p network.Protection) *Client {
	c, err := NewClient(p)
	require.NoError(g, err)
	return c
}

func (g *group) restartWith(i int, p network.Protection) {
	require.NoError(g, g.members[i].Close(g.Context()))
	g.opts[i].Protection = p
	g.start(i)
}

// requireRefused sends requests without credentials to a member.
func (g *group) requireRefused(i int, verbs ...string) {
	g.Helper()
	for _, verb := range verbs {
		_, err := call(g.Context(), nil, g.opts[i].Self, request{Verb: verb, ID: g.members[i].Status().ID, Addr: g.opts[2].Self})
		require.ErrorIs(g, err, ErrCredentials, verb)
	}
}

func TestAGroupSwitchesItsProtectionOnByARollingRestart(t *testing.T) {
	longtest.Only(t)
	g, secret := startGroup(t), newSecret(t)
	for i := range 2 {
		g.restartWith(i, secret)
		g.put("T", 10)
		g.requireEqual(0, 1, 2)
		require.Equal(t, ProtectionSwitching, g.members[i].Status().Protection)
		g.requireRefused(i, verbAdd, verbRemove, verbTransfer)
	}
	for _, to := range []int{2, 0} { // a leader without credentials, and one with them
		g.await("the transfer", func() bool {
			return g.clientWith(g.opts[g.leader()].Protection).Transfer(t.Context(), g.opts[0].Peers, g.opts[to].Self) == nil
		})
		g.put("T", 10)
		g.requireEqual(0, 1, 2)
	}
	require.ErrorIs(t, g.members[0].checkUnprotected(netip.MustParseAddr("192.0.2.1"), verbRaft), ErrCredentials)
	early, _, err := connect(t.Context(), nil, g.opts[0].Self, request{Verb: verbRaft, ID: g.members[0].Status().ID})
	require.NoError(t, err)
	defer early.Close()

	g.restartWith(2, secret)
	for i, m := range g.members {
		g.await("the protection", func() bool { return m.Status().Protection == ProtectionOn })
		g.requireRefused(i, verbStatus, verbRaft, verbLog, verbVerify, verbRemove)
	}
	_, err = early.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF, "a connection from before the switch")
	g.put("T", 10)
	g.requireEqual(0, 1, 2)

	g.kill(0, 1, 2)
	g.start(0)
	g.requireRefused(0, verbStatus, verbRaft)
	g.opts[1].Protection = network.Protection{}
	_, err = Start(t.Context(), g.opts[1])
	require.ErrorContains(t, err, "group is protected: set haSecretFile")
	_, err = Recover(t.Context(), g.opts[2].Dir, nil)
	require.NoError(t, err)
	g.start(2)
	g.requireRefused(2, verbStatus)
}

func TestAProtectedGroupAdmitsOnlyItsOwnSecret(t *testing.T) {
	longtest.Only(t)
	secret, other := newSecret(t), newSecret(t)
	g := startGroup(t, func(_ int, o *Options) { o.Protection = secret })
	peers := g.opts[0].Peers
	g.put("T", 100)
	for _, p := range []network.Protection{{}, other, secret} {
		g.kill(0)
		require.NoError(t, os.RemoveAll(g.opts[0].Dir))
		g.opts[0].Protection = p
		if p != secret {
			require.ErrorIs(t, g.clientWith(p).Remove(t.Context(), peers[1:], peers[0]), ErrCredentials)
			stranger, err := Start(t.Context(), g.opts[0])
			require.NoError(t, err)
			require.NotContains(t, g.members[1].survey(t.Context(), peers), peers[0])
			require.Len(t, stranger.survey(t.Context(), peers), 1)
			require.NoError(t, stranger.Close(t.Context()))
		}
	}
	g.start(0)
	g.requireRefused(0, verbStatus, verbRaft)
	g.awaitVoters(0)
	g.requireEqual(0, 1, 2)

	g.restartWith(0, other)
	g.await("the removal", func() bool {
		err := g.clientWith(secret).Remove(t.Context(), peers, peers[0])
		require.NotErrorIs(t, err, ErrCredentials)
		return len(g.members[1].Status().Peers) == 2
	})
}

func TestAChangeWaitsForALeaderBesideAMemberWithAnotherSecret(t *testing.T) {
	secret := newSecret(t)
	g := newGroup(t)
	g.opts[0].Protection, g.opts[1].Protection = newSecret(t), secret
	g.start(0, 1)
	via := g.opts[0].Peers[:2]
	ctx, cancel := context.WithTimeout(t.Context(), 10*retryLeader)
	defer cancel()
	require.ErrorIs(t, g.clientWith(secret).Remove(ctx, via, via[0]), context.DeadlineExceeded)
	require.ErrorIs(t, g.clientWith(newSecret(t)).Remove(t.Context(), via, via[0]), ErrCredentials, "all refuse")
}

func TestCredentialsCountAsWrongOnlyIfMostMembersRefuseThem(t *testing.T) {
	g := newGroup(t)
	g.opts[0].Protection, g.opts[1].Protection = newSecret(t), newSecret(t)
	client, via := g.clientWith(newSecret(t)), g.opts[0].Peers
	g.start(0)
	ctx, cancel := context.WithTimeout(t.Context(), 20*retryLeader)
	defer cancel()
	require.ErrorIs(t, client.Remove(ctx, via, via[0]), context.DeadlineExceeded, "the silent members may accept them")
	g.start(1)
	require.ErrorIs(t, client.Remove(t.Context(), via, via[0]), ErrCredentials)
}

func TestCredentialsNeverChangeAnUnprotectedGroup(t *testing.T) {
	g := startGroup(t)
	err := g.clientWith(newSecret(t)).Remove(t.Context(), g.opts[0].Peers, g.opts[0].Self)
	require.ErrorIs(t, err, ErrCredentials)
	require.ErrorContains(t, err, "has none")
}

func TestAnUnprotectedPortBeyondLoopbackIsRefused(t *testing.T) {
	for _, p := range []network.Protection{{}, newSecret(t)} {
		for ip, exposed := range map[string]bool{"127.0.0.2": false, "::1": false, "0.0.0.0": true, "::": true, "192.0.2.1": true} {
			m := newMember(t.Context(), Options{Dir: t.TempDir(), Protection: p})
			require.NoError(t, m.loadProtection())
			require.Equal(t, exposed && p == network.Protection{}, m.checkExposure(ip) != nil, ip)
		}
	}
	const self = "127.0.0.1:1"
	_, err := Start(t.Context(), &Options{Dir: t.TempDir(), Name: "g", Peers: []string{self}, Self: self, BindAddress: "0.0.0.0"})
	require.ErrorContains(t, err, "haSecretFile=FILE")
}
