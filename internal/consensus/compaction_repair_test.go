package consensus

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// keyedGroup has pairs in the compacted topic K, and no longer in its commit log.
func keyedGroup(t *testing.T, pairs string) *group {
	g := startGroup(t, smallCompaction)
	g.change(compacting("K"))
	g.putKeys("K", pairs)
	g.expireAll()
	g.cutRaftLog()
	return g
}

func (g *group) compactionFile(i int, root string) string {
	return filepath.Join(g.opts[i].Dir, root, "K/0", mappedfile.SegmentName(0))
}

// Distances from the start of a record's body.
const toBody, toMagic = 0, -84

// flipCopy damages the last copy that has a text.
func (g *group) flipCopy(text string, distance int, which ...int) {
	for _, i := range which {
		name := g.compactionFile(i, compactlog.LogRoot)
		g.harmFile(name, int64(bytes.LastIndex(fileContent(g, name), []byte(text))+distance), 1, flipBits)
	}
}

// awaitLast returns the first answer about a key that is not a request to wait.
func (g *group) awaitLast(i int, key string) (value string, err error) {
	g.Helper()
	g.await("an answer", func() bool {
		require.NoError(g, g.members[i].Err())
		if s := g.members[i].Status(); !s.Voter || !s.Role.takesEntries() || s.Applied == 0 {
			return false
		}
		var r commitlog.Record
		r, _, err = g.members[i].Store().Last(g.Context(), "K", 0, key)
		value = string(r.Body)
		return !errors.Is(err, rocketstore.ErrNotMended) && !errors.Is(err, rocketstore.ErrClosed)
	})
	return value, err
}

func (g *group) awaitKeys(pairs string) {
	g.Helper()
	for i, m := range g.members {
		_, err := g.awaitLast(i, "none")
		require.NoError(g, err)
		g.hasKeys("K", pairs)(m.Store())
	}
}

func TestMembersRepairEachOthersCompactionLogs(t *testing.T) {
	const pairs = "a=first b=second c=third"
	g := keyedGroup(t, pairs)
	g.flipCopy("first", toBody, 0, 1)
	g.flipCopy("second", toMagic, 1, 2)
	g.flipCopy("third", toMagic, 2, 0)
	g.awaitKeys(pairs)
}

func TestTheBackgroundPassRepairsACompactionLog(t *testing.T) {
	longtest.Only(t)
	g := keyedGroup(t, "a=first b=second")
	want := fileContent(t, g.compactionFile(1, compactlog.LogRoot))
	g.flipCopy("first", toBody, 1)
	g.await("the repair", func() bool { return g.members[1].Status().Mended > 0 })
	require.Equal(t, want, fileContent(t, g.compactionFile(1, compactlog.LogRoot)))
}

func TestADamagedDeletionThatTheOthersHaveDroppedStillCounts(t *testing.T) {
	longtest.Only(t)
	g := keyedGroup(t, "a=first a= b=second")
	leader := g.leader()
	for _, i := range []int{leader + 1, leader + 2} {
		require.NoError(t, g.members[i%3].Store().Compact(t.Context(), "K"))
	}
	g.flipCopy("KEYS\x01a", toMagic-4, leader)
	g.awaitKeys("b=second")
}

func TestRunningMembersFetchDeletedCompactionFiles(t *testing.T) {
	longtest.Only(t)
	const pairs = "a=first b=second"
	g := keyedGroup(t, pairs)
	require.NoError(t, os.Remove(g.compactionFile(0, compactlog.LogRoot)))
	require.NoError(t, os.RemoveAll(filepath.Join(g.opts[1].Dir, compactlog.Root)))
	g.await("the copies", func() bool { return g.members[0].Status().Mended > 0 && g.members[1].Status().Mended > 0 })
	g.awaitKeys(pairs)
}

func TestACompactedMessageThatNobodyHasKeepsNoNewMemberOut(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, distance := range map[string]int{"body": toBody, "key": toMagic} {
		t.Run(name, func(t *testing.T) {
			g := keyedGroup(t, "a=first a=second b=third")
			g.kill(0, 1, 2)
			g.flipCopy("second", distance, 0, 1)
			g.start(0, 1)
			_, _, err := g.members[g.leader()].Store().Last(t.Context(), "K", 0, "a")
			require.ErrorIs(t, err, rocketstore.ErrNotMended, "the absent member has it")
			g.wipe(2)
			for i := range g.members {
				_, err := g.awaitLast(i, "a")
				require.ErrorIs(t, err, rocketstore.ErrCorrupt, "the older value must not count again")
				value, err := g.awaitLast(i, "b")
				require.NoError(t, err)
				require.Equal(t, "third", value)
			}
		})
	}
}
