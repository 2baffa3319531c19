package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestLeadersDieUnderLoad(t *testing.T) {
	g := startGroup(t)
	for range 3 {
		leader, term := g.term()
		var senders sync.WaitGroup
		for range 8 {
			senders.Go(func() {
				for err := error(nil); err == nil; {
					err = g.putTo(term.Store(), "T", 1)
				}
			})
		}
		g.put("U", 100)
		g.kill(leader)
		senders.Wait()
		g.put("T", 1)
		g.start(leader)
	}
	g.requireEqual(0, 1, 2)
}

func TestReplayWritesNothingTwice(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 100)
	g.cutRaftLog()
	g.put("T", 100)
	end := g.queueEnd("T")
	g.kill(0, 1, 2)
	g.start(0, 1, 2)
	require.Equal(t, end, g.queueEnd("T"))
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
}

func segmentFile(dir string, n int64) string {
	return filepath.Join(dir, "commitlog", mappedfile.SegmentName(n*testSegment))
}

func TestMemberCopiesWhatItLacks(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(dir string) error{
		"away for long": func(string) error { return nil },
		"wiped":         os.RemoveAll,
		"log and queues removed": func(dir string) error {
			return errors.Join(os.RemoveAll(filepath.Join(dir, "commitlog")), os.RemoveAll(filepath.Join(dir, "consumequeue")))
		},
		"log removed": func(dir string) error { return os.RemoveAll(filepath.Join(dir, "commitlog")) },
		"end torn":    func(dir string) error { return os.Truncate(segmentFile(dir, 2), 5000) },
		"middle torn": func(dir string) error { return os.Truncate(segmentFile(dir, 1), 5000) },
		"end zeroed":  func(dir string) error { return os.WriteFile(segmentFile(dir, 2), make([]byte, testSegment), 0o600) },
		"offsets damaged": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "config", "consumerOffset.json"), []byte("{]}"), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "away for long" && name != "end torn" {
				longtest.Only(t)
			}
			g := startGroup(t)
			g.put("T", 130)
			g.put("Late", 10)
			g.cutRaftLog()
			require.NoError(t, g.members[2].Store().Checkpoint(t.Context()))
			g.kill(2)
			require.NoError(t, harm(g.opts[2].Dir))
			g.put("T", 50)
			g.cutRaftLog()
			g.start(2)
			g.awaitVoters(2)
			g.transfer(2)
			g.put("Late", 1)
			g.requireEqual(0, 1, 2)
			require.Len(t, g.members[2].servers(), 3)
		})
	}
}

func TestMemberReturnsAfterItsMessagesHaveExpired(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("Idle", 10)
	idle := g.queueEnd("Idle")
	g.requireEqual(2)
	require.NoError(t, g.members[2].Close(t.Context()))
	g.put("T", 200)
	require.NoError(t, g.try(func(term *Term) error {
		_, err := term.Store().Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		return err
	}))
	for _, m := range g.members[:2] {
		g.await("the deletion", func() bool { return m.Status().LogStart >= 3*testSegment })
	}
	g.acked = nil
	g.kill(0, 1) // their replay covers deleted segments
	g.start(0, 1)
	g.cutRaftLog()
	g.start(2)
	g.requireEqual(2)
	g.transfer(2)
	require.Equal(t, idle, g.queueEnd("Idle"))
	g.put("Idle", 1)
	require.GreaterOrEqual(t, g.acked[len(g.acked)-1].offset, idle)
	g.requireEqual(0, 1, 2)
}

// garbleHeader changes the flag of a segment's first record, which no CRC of the record covers.
func (g *group) garbleHeader(i int, segment int64) {
	rewrite(g.T, segmentFile(g.opts[i].Dir, segment), func(b []byte) []byte { b[16]++; return b })
}

func TestDamageThatRecoveryMissesIsRepaired(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(g *group){
		"after the snapshot": func(g *group) {
			g.kill(2)
			g.garbleHeader(2, g.members[2].current().End/testSegment)
		},
		"before the snapshot": func(g *group) {
			g.cutRaftLog()
			g.kill(2)
			g.garbleHeader(2, g.members[2].current().End/testSegment)
		},
		"before a copy": func(g *group) {
			g.kill(2)
			g.writeAlone(2)
			g.put("T", 70)
			g.cutRaftLog()
			g.kill(0, 1) // the leader still holds entries for the absent member
			g.start(0, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "before the snapshot" {
				longtest.Only(t)
			}
			g := startGroup(t)
			g.put("T", 70)
			g.requireEqual(2)
			harm(g)
			g.start(2)
			g.put("T", 1)
			g.requireEqual(0, 1, 2)
			kept, _ := filepath.Glob(filepath.Join(g.opts[2].Dir, "lost+found", "commitlog", "*"))
			require.NotEmpty(t, kept)
		})
	}
}

func TestDamageThatOnlyTheChecksumShowsKeepsNoNewMemberOut(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, func(_ int, o *Options) { o.Store.NoSeal = true })
	g.put("T", 130)
	g.cutRaftLog()
	g.kill(0, 1, 2)
	g.garbleHeader(0, 0)
	g.garbleHeader(1, 0)
	require.NoError(t, os.RemoveAll(g.opts[2].Dir))
	g.start(0, 1, 2)
	g.requireEqual(2)
	g.kill(1)
	rewrite(t, segmentFile(g.opts[1].Dir, 0), func(b []byte) []byte { b[16]--; return b })
	g.start(1)
	g.await("the sound copy", func() bool { return fileContent(t, segmentFile(g.opts[2].Dir, 0))[16] == 0 })
}

func TestStateTableMemberRepairsATornLog(t *testing.T) {
	g := startGroup(t, func(_ int, o *Options) { o.Store.Dialect = "3.1" })
	g.store(with(t, "T", "UNIQ_KEY", "from a modern client"))
	g.put("T", 130)
	g.requireEqual(2)
	g.kill(2)
	require.NoError(t, os.Truncate(segmentFile(g.opts[2].Dir, 1), 5000))
	g.start(2)
	g.requireEqual(2)
}

// writeAlone appends to a member's store as a program does that knows no groups.
func (g *group) writeAlone(i int) {
	file := filepath.Join(g.opts[i].Dir, layout.MemberIdentity)
	require.NoError(g, os.Rename(file, file+".away"))
	g.plain(i, func(s *rocketstore.Store) { require.NoError(g, g.putTo(s, "Foreign", 1)) })
	g.acked = g.acked[:len(g.acked)-1]
	require.NoError(g, os.Rename(file+".away", file))
}

func TestMemberWithOtherBytesStops(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, next := range map[string]func(g *group){
		"at an entry": func(g *group) { g.put("T", 1); g.start(2) },
		"as the leader": func(g *group) {
			g.start(2)
			g.await("its election", func() bool {
				_, term := g.term()
				_ = term.transfer(g.opts[2].Self)
				return g.members[2].Err() != nil
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := startGroup(t)
			g.put("T", 10)
			g.requireEqual(2)
			g.kill(2)
			g.writeAlone(2)
			next(g)
			require.ErrorIs(t, g.failure(2), ErrDiverged)
			g.put("T", 1)
			g.requireEqual(0, 1)
		})
	}
}

func TestDamagedRaftFilesStopTheMemberAndLeaveItsMessages(t *testing.T) {
	t.Parallel()
	half := func(b []byte) []byte { return b[:len(b)/2] }
	for pattern, harm := range map[string]func([]byte) []byte{
		"wal-meta.db":           half,
		"snapshots/*/state.bin": half,
		"snapshots/*/meta.json": half,
	} {
		t.Run(filepath.Base(pattern), func(t *testing.T) {
			if pattern != "wal-meta.db" {
				longtest.Only(t)
			}
			g := startGroup(t)
			g.put("T", 30)
			g.requireEqual(2)
			g.kill(2)
			rewrite(t, filepath.Join(g.opts[2].Dir, raftdir.Name, pattern), harm)
			g.start(2)
			require.ErrorContains(t, g.failure(2), "empty the directory")
			got, err := Recover(t.Context(), g.opts[2].Dir, &RecoverOptions{Plain: true})
			require.NoError(t, err)
			require.Len(t, got.Warnings, 3)
			g.plain(2, g.requireAcked)
		})
	}
}

func rewrite(t *testing.T, pattern string, change func([]byte) []byte) {
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, names)
	for _, name := range names {
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(name, change(b), 0o600))
	}
}

func TestSurvivorFoundsANewGroup(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 70)
	g.requireEqual(1)
	_, err := Recover(t.Context(), g.opts[1].Dir, nil)
	require.ErrorIs(t, err, rocketstore.ErrLocked)
	g.kill(0, 1, 2)
	_, err = rocketstore.Open(g.opts[1].Dir, nil)
	require.ErrorIs(t, err, rocketstore.ErrMember)
	got, err := Recover(t.Context(), g.opts[1].Dir, nil)
	require.NoError(t, err)
	require.Equal(t, g.members[1].current().End, got.LogEnd)
	require.Positive(t, got.LastStoreTime)
	g.start(1)
	g.put("T", 1)
	require.NoError(t, os.RemoveAll(g.opts[0].Dir))
	g.start(0, 2)
	g.awaitVoters(0)
	g.requireEqual(0, 1)
	require.Empty(t, g.members[1].Status().Peers[2].ID, "a member of the old group stays out")
}
