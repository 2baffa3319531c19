package consensus

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// The tests of package faults run the real programs of older releases. Here a member only states another number.

func withRelease(n int) func(int, *Options) { return func(_ int, o *Options) { o.release = n } }

// restartAs restarts members with another release.
func (g *group) restartAs(n int, which ...int) {
	g.kill(which...)
	for _, i := range which {
		g.opts[i].release = n
	}
	g.start(which...)
}

func (g *group) checkUpgraded() error {
	return g.try(func(t *Term) error { return t.store.CheckUpgraded() })
}

// awaitGateNames waits until the closed gate names one member alone.
func (g *group) awaitGateNames(i int) {
	g.Helper()
	g.await("the name of the member", func() bool {
		err := g.checkUpgraded()
		require.ErrorIs(g, err, errors.ErrUnsupported)
		return strings.HasSuffix(err.Error(), "remove "+g.opts[i].Self)
	})
}

// awaitRefusal returns what a member's status says about a refused one.
func (g *group) awaitRefusal(by, refused int) (text string) {
	g.Helper()
	g.await("the refusal", func() bool {
		text = g.members[by].Status().Peers[refused].Refused
		return text != ""
	})
	require.Contains(g, text, g.opts[refused].Self)
	return text
}

func TestANewGroupBeginsWithTheGateOpen(t *testing.T) {
	g := startGroup(t)
	require.NoError(t, g.checkUpgraded())
}

func TestTheGateOpensOnceAllMembersRunThisRelease(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, withRelease(release-1))
	g.put("T", 3)
	g.kill(2)
	g.restartAs(release, 0, 1)
	g.awaitGateNames(2) // it is absent

	g.start(2)
	g.transfer(2)
	g.put("T", 3)
	g.transfer(0)
	g.put("T", 3)
	g.requireEqual(0, 1, 2)
	g.awaitGateNames(2) // it runs the previous release

	g.restartAs(release, 2)
	g.await("the gate", func() bool { return g.checkUpgraded() == nil })
	for _, fromSnapshot := range []bool{false, true} {
		if fromSnapshot {
			g.cutRaftLog()
		}
		g.kill(2)
		g.restartAs(release, 0, 1)
		require.NoError(t, g.checkUpgraded(), "an absent member does not close the gate again")
	}

	g.restartAs(release-1, 2)
	g.put("T", 3)
	require.Contains(t, g.awaitRefusal(g.leader(), 2), "older release than its group")
	require.Less(t, g.members[2].current().Index, g.members[g.leader()].current().Index)
	g.restartAs(release, 2)
	g.requireEqual(0, 1, 2)
}

func TestRemovingAnAbsentMemberOpensTheGate(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, withRelease(release-1))
	g.kill(2)
	g.restartAs(release, 0, 1)
	g.awaitGateNames(2)
	g.await("the removal", func() bool {
		_ = new(Client).Remove(t.Context(), g.opts[0].Peers[:2], g.opts[2].Self) // a call that fails may still have worked
		return g.checkUpgraded() == nil
	})
}

func TestAMemberBeforeThePreviousReleaseIsRefusedByName(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, withRelease(release-2))
	g.put("T", 3)
	g.restartAs(release, 0)
	require.Contains(t, g.awaitRefusal(0, 1), "take the group to "+previousRelease+" first")
	g.await("the reason", func() bool { return g.members[0].Status().Waiting != "" })
	require.Contains(t, g.members[0].Status().Problem(), g.opts[1].Self)
	g.put("T", 3)
	require.Nil(t, g.members[0].Store(), "its directory must stay fit for the previous release")
	require.NoError(t, g.members[0].Close(t.Context()))

	g.opts[0].release = release - 1
	g.start(0)
	g.restartAs(release-1, 1)
	g.transfer(2)
	g.restartAs(release, 0)
	g.await("raft", func() bool { return g.members[0].raft.Load() != nil })
	g.awaitRefusal(0, 2)
	g.put("T", 3)
	if g.leader() == 2 { // a busy machine may have elected another
		require.Empty(t, g.members[0].Status().Leader, "it must not follow that leader")
	}

	g.kill(2)
	g.transfer(0)
	g.start(2)
	g.awaitRefusal(0, 2)
	g.put("T", 3)
	g.requireEqual(0, 1)
	if g.leader() == 0 {
		require.Empty(t, g.members[0].Status().Problem(), "the others stay ready")
	}

	g.restartAs(release-1, 2)
	g.requireEqual(0, 1, 2)
	g.await("the end of the refusal", func() bool { return g.members[0].Status().Peers[2].Refused == "" })
}

func TestAMemberStopsAtWhatALaterReleaseHasWritten(t *testing.T) {
	_, err := decodeEntry((&entry{edit: &edit{Release: release + 1}}).encode())
	require.ErrorIs(t, err, raftdir.ErrNewer)
	_, err = readState(bytes.NewReader(fmt.Appendf(nil, `{"format":3,"release":%d}`, release+1)))
	require.ErrorIs(t, err, raftdir.ErrNewer)

	b := append(new(entry).encode(), `{"colour":"red"}`...)
	binary.BigEndian.PutUint32(b, checksum(b[4:]))
	_, err = decodeEntry(b)
	require.ErrorContains(t, err, `"colour"`)
}

func TestThePreviousReleaseReadsSnapshotsOnlyBeforeTheGateOpens(t *testing.T) {
	s := newState()
	s.setFormat()
	text, err := json.Marshal(s)
	require.NoError(t, err)
	require.Contains(t, string(text), `"format":2`)
	require.Contains(t, string(text), `"trims, deleted topics and values"`)
	require.NotContains(t, string(text), "release")

	s.edit(&edit{Release: release})
	s.setFormat()
	require.Equal(t, 3, s.Format)
}
