package consensus

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func (g *group) awaitProblem(i int, text string) {
	g.Helper()
	g.await(text, func() bool { return strings.Contains(g.members[i].Status().Problem(), text) })
}

func TestQueuesAreNotRebuiltFromADamagedSegment(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 130)
	_, end := g.recordPlace(7)
	g.cutRaftLog()
	require.NoError(t, g.members[2].Close(t.Context()))
	g.flipLog(end-3, 2) // the topic
	require.NoError(t, os.RemoveAll(filepath.Join(g.opts[2].Dir, "consumequeue")))
	g.start(2)
	g.requireEqual(2)
	require.NoDirExists(t, filepath.Join(g.opts[2].Dir, "consumequeue", "P"))
}

func TestDeletedSegmentsAreFetchedAtTheStart(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 330)
	g.cutRaftLog()
	g.kill(0, 1, 2)
	for i := range g.members {
		require.NoError(t, os.Remove(segmentFile(g.opts[i].Dir, int64(1+i))))
	}
	g.start(0, 1, 2)
	g.requireEqual(0, 1, 2)
}

// awaitEqualFiles waits until all members are ready, and have the same segments from offset 0 on.
func (g *group) awaitEqualFiles() {
	g.Helper()
	g.await("equal segments", func() bool {
		for _, m := range g.members {
			require.NoError(g, m.Err())
			for n := int64(0); n*testSegment < m.current().End; n++ {
				want, _ := os.ReadFile(segmentFile(g.opts[0].Dir, n))
				if got, err := os.ReadFile(segmentFile(m.opts.Dir, n)); err != nil || !bytes.Equal(want, got) {
					return false
				}
			}
			if s := m.Status(); s.Problem() != "" || s.LogStart > 0 {
				return false
			}
		}
		return true
	})
}

func TestRunningMembersFetchDeletedSegments(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 330)
	for i, n := range []int64{0, 2, (g.members[0].current().End - 1) / testSegment} {
		require.NoError(t, os.Remove(segmentFile(g.opts[i].Dir, n)))
	}
	g.awaitEqualFiles()
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
}

func TestMembersFetchTheirOldestSegments(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 200)
	g.cutRaftLog()
	g.kill(0, 1, 2)
	for _, lost := range []string{segmentFile(g.opts[0].Dir, 0), segmentFile(g.opts[1].Dir, 0), segmentFile(g.opts[1].Dir, 1)} {
		require.NoError(t, os.Remove(lost))
	}
	g.start(0, 1)
	g.await("an election", func() bool {
		return g.members[0].Status().Leader != "" || g.members[0].Status().Abstains || g.members[1].Status().Abstains
	})
	g.start(2)
	g.awaitEqualFiles()
	g.transfer(1)
	g.requireEqual(0, 1, 2)
}

func TestAMemberNeedsNoLostSegmentThatHasExpired(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 200)
	g.cutRaftLog()
	g.kill(2)
	require.NoError(t, os.Remove(segmentFile(g.opts[2].Dir, 1)))
	g.expireAll()
	g.acked = nil
	g.start(2)
	g.put("T", 1)
	g.requireEqual(2)
}

// giveUp expects that members have lost a message of topic T, and that they serve nothing in its place.
func (g *group) giveUp(n int64) {
	g.acked = slices.DeleteFunc(g.acked, func(a ack) bool { return a.topic == "T" && a.offset == n })
	for _, m := range g.members {
		g.await("a gap", func() bool {
			res, err := m.Store().Get(g.Context(), rocketstore.GetRequest{Topic: "T", Offset: n, Max: 1})
			defer res.Release()
			require.NotContains(g, res.Offsets, n)
			return err == nil
		})
	}
}

func TestARecordThatNobodyHasKeepsNoNewMemberOut(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, tt := range map[string]struct{ message, position int64 }{
		"body": {7, inBody}, "first": {0, 5}, "last of a segment": {49, 5}, "last of its queue": {129, inBody}, "longer than the log": {129, 2},
	} {
		t.Run(name, func(t *testing.T) {
			g := filledGroup(t, 129)
			g.cutRaftLog()
			g.requireEqual(0, 1, 2)
			at, _ := g.recordPlace(tt.message)
			g.kill(2)
			g.harmTogether(func() {
				for _, o := range g.opts[:2] {
					g.harmFile(segmentFile(o.Dir, at/testSegment), at%testSegment+tt.position, 1, func(b []byte) { b[0] ^= 8 })
				}
			})
			g.wipe(2)
			g.awaitVoters(2)
			g.awaitEqualFiles()
			g.giveUp(tt.message)
			g.transfer(2)
			g.put("T", 1)
			g.requireEqual(0, 1, 2)
			require.Greater(t, g.queueEnd("T"), int64(130))
		})
	}
}

// harmTogether keeps the members from repairing each other meanwhile.
func (g *group) harmTogether(harm func()) {
	for _, m := range g.members {
		m.peerRepairs.writing.Lock()
		defer m.peerRepairs.writing.Unlock()
	}
	harm()
}

func TestMembersWithTheSameDamageKeepTheRestOfTheLog(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 130)
	lost, _ := g.recordPlace(107)
	rare, _ := g.recordPlace(109)
	g.cutRaftLog()
	g.kill(0, 1, 2)
	g.flipLog(lost+inBody, 0, 1, 2)
	g.flipLog(rare+inBody, 0, 1)
	for _, m := range g.members {
		require.NoError(t, m.removeDerived())
	}
	g.start(0, 1)
	g.awaitProblem(0, "a sound copy")
	g.start(2)
	g.awaitEqualFiles()
	g.giveUp(107)
	g.requireEqual(0, 1, 2)
}

func TestRecoverWarnsOfAWrongChecksum(t *testing.T) {
	longtest.Only(t)
	g := filledGroup(t, 130)
	g.cutRaftLog()
	require.NoError(t, g.members[0].Close(t.Context()))
	g.flipLog(16, 0)
	got, err := Recover(t.Context(), g.opts[0].Dir, &RecoverOptions{Plain: true})
	require.NoError(t, err)
	require.Contains(t, strings.Join(got.Warnings, " "), "commitlog/00000000000000000000 has a wrong checksum")
}

func TestDamageIsNotTakenForAnotherMessage(t *testing.T) {
	record := func(body string) []byte {
		return (&commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), Body: []byte(body), BodyCRC: message.CRC([]byte(body))}).AppendTo(nil)
	}
	agreed := record("body")
	for at := range agreed {
		flipped, zeroed := slices.Clone(agreed), slices.Clone(agreed)
		flipped[at] ^= 1
		clear(zeroed[at:])
		require.False(t, isForeign(flipped, agreed), "flipped at %d", at)
		require.False(t, isForeign(zeroed, agreed), "zeroed from %d", at)
	}
	require.False(t, isForeign(recovery.Fillers(0, int64(len(agreed)), 0), agreed))
	for _, other := range [][]byte{record("x"), record("same"), record("a longer one"), commitlog.AppendBlank(nil, 500)} {
		require.True(t, isForeign(other[:min(len(other), len(agreed))], agreed))
	}
}

func TestLostRecordsOfBatchesAndTransactionsKeepNoNewMemberOut(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, line := range []string{"3.1", "5.3"} {
		t.Run(line, func(t *testing.T) {
			g := filledGroup(t, 10, func(_ int, o *Options) { o.Store.Dialect = line })
			g.change(g.setting("k", "a lost value"))
			half := g.store(prepared(t, "E"))
			g.store(prepared(t, "E"))
			g.put("T", 300)
			g.cutRaftLog()
			for _, m := range g.members {
				require.NoError(t, m.Close(t.Context()))
				require.NoError(t, os.RemoveAll(filepath.Join(m.opts.Dir, catalog.CacheFile)))
			}
			g.flipLog(int64(bytes.Index(fileContent(t, segmentFile(g.opts[0].Dir, 0)), []byte("a lost value"))), 0, 1)
			g.flipLog(half.PhysicalOffset+5, 0, 1)
			g.start(0, 1)
			g.wipe(2)
			g.awaitEqualFiles()
			g.transfer(2)
			g.store(prepared(t, "E"))
			g.change(g.setting("k", "v"))
			g.requireEqual(0, 1, 2)
		})
	}
}
