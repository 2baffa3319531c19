package consensus

import (
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
)

func (g *group) fill(i int) {
	g.plain(i, func(s *rocketstore.Store) {
		for range 3 {
			require.NoError(g, g.putTo(s, "T", 40))
		}
		s.SetConsumerOffset("T", "G", 0, 5)
	})
}

func (g *group) awaitWaiting(i int, text string) {
	g.Helper()
	g.await(text, func() bool { return strings.Contains(g.members[i].Status().Waiting, text) })
}

func TestMemberWithDataFoundsOnceAllHaveAnswered(t *testing.T) {
	longtest.Only(t)
	g := newGroup(t)
	g.opts[0].Store, g.opts[1].Store.Dialect = rocketstore.Options{}, "5.3"
	g.fill(1)
	g.start(0, 1)
	g.awaitWaiting(1, "an answer from "+g.opts[2].Self)
	require.False(t, IsMember(g.opts[0].Dir) || IsMember(g.opts[1].Dir))
	g.start(2)
	g.awaitVoters(0, 1, 2)
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
	require.Equal(t, g.members[1].Store().Layout(), g.members[0].Store().Layout())
	require.Equal(t, []progress.Offset{{Topic: "T", Group: "G", Offset: 5}}, (*assembly.Store)(g.members[0].Store()).ConsumerOffsets())
}

func TestConflictsAreExplained(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for want, change := range map[string]func(g *group){
		"each have data":        func(g *group) { g.fill(1); g.fill(2) },
		"the same name":         func(g *group) { g.opts[2].Name = "other" },
		"another list of peers": func(g *group) { g.opts[2].Peers = g.opts[2].Peers[1:] },
		"SegmentSize 8192":      func(g *group) { g.opts[2].Store.SegmentSize = 8192 },
		"Dialect 5.3":           func(g *group) { g.opts[2].Store.Dialect = "5.3" },
		"DelayLevels 1s 2s":     func(g *group) { g.opts[2].Store.DelayLevels = "1s 2s" },
	} {
		t.Run(want, func(t *testing.T) {
			g := newGroup(t)
			change(g)
			g.start(0, 1, 2)
			g.await(want, func() bool {
				return slices.ContainsFunc(g.members, func(m *Member) bool { return m.Err() != nil && strings.Contains(m.Err().Error(), want) })
			})
			require.False(t, IsMember(g.opts[2].Dir))
		})
	}
}

func TestAWrongOptionStopsAMemberAndRemovesNothing(t *testing.T) {
	g := startGroup(t)
	g.put("T", 3)
	g.requireEqual(0, 1, 2)
	g.kill(0, 1, 2)
	right := g.opts[2].Store
	before := golden.Snapshot(t, g.opts[2].Dir)
	for want, change := range map[string]func(o *rocketstore.Options){
		"SegmentSize 1048576":  func(o *rocketstore.Options) { o.SegmentSize = 1 << 20 },
		"QueueSegmentSize 140": func(o *rocketstore.Options) { o.QueueSegmentSize = 140 },
		"IndexSlots 3":         func(o *rocketstore.Options) { o.IndexSlots = 3 },
		"LogDirs":              func(o *rocketstore.Options) { o.LogDirs = []string{t.TempDir()} },
	} {
		g.opts[2].Store = right
		change(&g.opts[2].Store)
		g.start(2)
		err := g.failure(2)
		require.ErrorIs(t, err, rocketstore.ErrOptions)
		require.NotErrorIs(t, err, rocketstore.ErrCorrupt)
		require.ErrorContains(t, err, want)
		require.Equal(t, before, golden.Snapshot(t, g.opts[2].Dir))
	}
}

func TestAMemberRefusesLockWait(t *testing.T) {
	const self = "127.0.0.1:1"
	_, err := Start(t.Context(), &Options{Dir: t.TempDir(), Name: "n", Self: self, Peers: []string{self}, Store: rocketstore.Options{LockWait: 1}})
	require.ErrorIs(t, err, rocketstore.ErrOptions)
	require.ErrorContains(t, err, "LockWait")
}

func TestWipedMemberNeitherFoundsNorStandsInForItsPredecessor(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 1)
	old := g.members[0].Status().ID
	g.kill(0, 1, 2)
	require.NoError(t, os.RemoveAll(g.opts[0].Dir))
	g.start(0, 1)
	g.awaitWaiting(0, "elect a leader")
	g.start(2)
	g.awaitVoters(0)
	_, err := call(t.Context(), nil, g.opts[0].Self, request{Verb: verbRaft, ID: old})
	require.ErrorContains(t, err, "replaced")
	g.requireEqual(0, 1, 2)
}

func TestMembersAreReplaced(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 70)
	via, fresh := g.opts[0].Peers, testport.Addr(t)
	g.kill(2)
	require.ErrorContains(t, new(Client).Remove(t.Context(), via, via[1]), "no majority")
	require.ErrorContains(t, new(Client).Remove(t.Context(), via, fresh), "not a member")
	require.ErrorContains(t, new(Client).Transfer(t.Context(), via, via[2]), "cannot lead")
	require.ErrorContains(t, new(Client).Add(t.Context(), via, "nonsense"), "HOST:PORT")
	g.prepare(fresh, []string{via[1], fresh})
	g.fill(3)
	g.acked = g.acked[:70]
	g.start(3)
	require.ErrorContains(t, g.failure(3), "needs an empty directory")
	require.NoError(t, os.RemoveAll(g.opts[3].Dir))
	g.start(3)
	g.awaitWaiting(3, "members add")
	require.NoError(t, new(Client).Add(t.Context(), via, fresh))
	g.awaitVoters(3)
	g.transfer(0)
	for n, addr := range []string{via[2], via[0]} {
		g.await("the removal", func() bool {
			_ = new(Client).Remove(t.Context(), via, addr) // a slow member counts as dead
			return len(g.members[3].servers()) == 3-n
		})
	}
	g.kill(0)
	g.put("T", 1)
	g.requireEqual(1, 3)
}

func TestOnlyAllowedAddressesAreServed(t *testing.T) {
	g := newGroup(t)
	g.opts[0].Allowed = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	g.start(0)
	require.ErrorContains(t, new(Client).Transfer(t.Context(), g.opts[0].Peers[:1], ""), "not among the allowed")
}

func TestMembersConnectFromTheirOwnAddresses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs several loopback addresses")
	}
	g := startGroup(t, func(i int, o *Options) {
		o.Self = strings.Replace(o.Self, "127.0.0.1", []string{"127.0.0.4", "127.0.0.5", "127.0.0.6"}[i], 1)
		o.Peers[i], o.Allowed = o.Self, []netip.Prefix{netip.MustParsePrefix("127.0.0.4/30")}
	})
	g.put("T", 10)
	g.requireEqual(0, 1, 2)
	_, err := new(Client).StatusOf(t.Context(), g.opts[0].Self)
	require.Error(t, err, "127.0.0.1 is not allowed")
}
