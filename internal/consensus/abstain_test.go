package consensus

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// walHarms returns ways to damage the newest file of raft's log, by name. Each costs at least the last entry.
func walHarms() map[string]func(b []byte) []byte {
	used := func(b []byte) int { return len(bytes.TrimRight(b, "\x00")) }
	return map[string]func([]byte) []byte{
		"first frame": func(b []byte) []byte { b[32] ^= 0x10; return b },
		"entry body":  func(b []byte) []byte { b[bytes.LastIndex(b[:used(b)-1500], []byte("xxxx"))] ^= 1; return b },
		"last entry":  func(b []byte) []byte { b[used(b)-1] ^= 1; return b },
		"cut":         func(b []byte) []byte { return b[:used(b)/2] },
		"zeroed":      func(b []byte) []byte { clear(b); return b },
	}
}

func (g *group) raftFile(i int, pattern string) string {
	names, err := filepath.Glob(filepath.Join(g.opts[i].Dir, raftdir.Name, pattern))
	require.NoError(g, err)
	require.NotEmpty(g, names)
	return names[len(names)-1]
}

// stopWithALaggard stops a group whose newest messages only the members 0 and 1 have. Member 1 has them in no snapshot.
func stopWithALaggard(t *testing.T) *group {
	g := startGroup(t)
	g.put("T", 10)
	g.requireEqual(0, 1, 2)
	g.kill(2)
	for {
		g.put("T", 10)
		before := g.members[1].current().Index
		g.put("T", 30)
		g.kill(0, 1)
		snap, err := g.members[1].files.Snapshots.Last()
		require.NoError(t, err)
		if snap.Index <= before {
			return g
		}
		g.start(0, 1)
	}
}

// requireNoLeader watches members for several rounds of elections.
func (g *group) requireNoLeader(which ...int) {
	g.Helper()
	for _, i := range which {
		g.await("raft", func() bool { return g.members[i].Err() != nil || g.members[i].Status().Role.takesEntries() })
	}
	for range 100 {
		time.Sleep(g.opts[0].ElectionTimeout / 10)
		for _, i := range which {
			require.NoError(g, g.members[i].Err())
			require.NotEqual(g, Leader, g.members[i].Status().Role)
		}
	}
}

func TestAMemberThatHasForgottenEntriesDoesNotVote(t *testing.T) {
	t.Parallel()
	for name, harm := range walHarms() {
		t.Run(name, func(t *testing.T) {
			if name != "cut" {
				longtest.Only(t)
			}
			g := stopWithALaggard(t)
			rewrite(t, g.raftFile(1, "*.wal"), harm)
			g.start(1, 2)
			g.requireNoLeader(1, 2)
			g.kill(1)
			g.start(1) // its log looks sound now
			g.requireNoLeader(1, 2)
			require.True(t, g.members[1].Status().Abstains)
			g.start(0)
			g.await("its vote", func() bool { return !g.members[1].Status().Abstains })
			g.kill(0)
			g.put("T", 1)
			g.requireEqual(1, 2)
		})
	}
}

func TestAMemberWhoseRaftFolderIsOldDoesNotVote(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 10)
	g.requireEqual(0, 1, 2)
	g.kill(1, 2)
	backup, dir := t.TempDir(), filepath.Join(g.opts[1].Dir, raftdir.Name)
	require.NoError(t, os.CopyFS(backup, os.DirFS(dir)))
	g.start(1)
	g.put("T", 10)
	g.requireEqual(1)
	g.kill(0, 1)
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.CopyFS(dir, os.DirFS(backup)))
	g.start(1, 2)
	g.requireNoLeader(1, 2)
	g.start(0)
	g.requireEqual(0, 1, 2)
}

// After a power cut, a torn write looks like damage, and all members may have one.
func TestTornWritesOnAllMembersNeedNoOperator(t *testing.T) {
	longtest.Only(t)
	g := stopWithALaggard(t)
	for i := range 3 {
		require.NoError(t, os.RemoveAll(filepath.Join(g.opts[i].Dir, raftdir.Name, "witness")))
		rewrite(t, g.raftFile(i, "*.wal"), func(b []byte) []byte { b[len(b)-100] = 1; return b })
	}
	g.start(1, 2)
	g.requireNoLeader(1, 2)
	g.start(0)
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
	for _, m := range g.members {
		g.await("its vote", func() bool { return !m.Status().Abstains })
	}
}

func TestAGroupThatHasLostEntriesWaitsForTheOperator(t *testing.T) {
	longtest.Only(t)
	g := stopWithALaggard(t)
	rewrite(t, g.raftFile(1, "*.wal"), walHarms()["cut"])
	require.NoError(t, os.RemoveAll(g.opts[0].Dir))
	g.start(0, 1, 2)
	g.requireNoLeader(1, 2)
	g.await("advice", func() bool { return strings.Contains(g.members[1].Status().Waiting, "members recover") })
}

func TestRecoverSaysWhatItCannotKnow(t *testing.T) {
	longtest.Only(t)
	g := stopWithALaggard(t)
	lagging, err := Recover(t.Context(), g.opts[2].Dir, nil)
	require.NoError(t, err)
	require.False(t, lagging.Complete)
	alone, err := Recover(t.Context(), g.opts[2].Dir, nil)
	require.NoError(t, err)
	require.True(t, alone.Complete, "the only voter has all that its group has acknowledged")

	rewrite(t, g.raftFile(1, "*.wal"), walHarms()["cut"])
	require.NoError(t, os.RemoveAll(filepath.Join(g.opts[1].Dir, "commitlog")))
	damaged, err := Recover(t.Context(), g.opts[1].Dir, nil)
	require.NoError(t, err)
	require.False(t, damaged.Complete)
	require.Equal(t, max(g.members[0].current().End, g.members[1].current().End), damaged.LogEnd+damaged.MissingBytes)
}

// Without its log, a young founder takes itself for the only voter. Each of its elections would depose the real leader.
func TestAnAbstainingFounderDoesNotKeepRaisingItsTerm(t *testing.T) {
	longtest.Only(t)
	g := newGroup(t)
	require.NoError(t, newMember(t.Context(), *g.opts[0]).found())
	rewrite(t, g.raftFile(0, "witness"), func([]byte) []byte { return (&raftdir.Testimony{Last: raftdir.Position{Term: 1, Index: 9}}).Encode() })
	g.start(0)
	g.await("its wait", func() bool { return strings.Contains(g.members[0].Status().Waiting, "a leader") })
	before := g.members[0].Status().Term
	g.requireNoLeader(0)
	require.LessOrEqual(t, g.members[0].Status().Term, before+2)
}
