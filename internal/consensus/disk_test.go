package consensus

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// inMemory returns a state machine without raft, and a function that applies one message to it.
func inMemory(t *testing.T, disk *memfs.FS) (fsm, func() any) {
	m := newMember(t.Context(), *newGroup(t).opts[0])
	o := m.opts.Store
	o.FS, o.FlushEvery = disk, time.Hour
	machine, err := m.openMember(t.Context(), "", &o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = machine.Abandon() })
	m.store.Store(machine)
	run, err := commitlog.AppendMessage(nil, &message.Message{Topic: "T", Body: make([]byte, 10_000)}, m.Store().Dialect(), 0)
	require.NoError(t, err)
	return fsm{m}, func() any {
		e := entry{place: m.state.End}
		e.log, _ = commitlog.AppendPlaced(nil, run, e.place, testSegment, 1, m.state.Next["T"][0])
		return fsm{m}.Apply(&raft.Log{Data: e.encode()})
	}
}

func TestFullMemberStopsAndSaysWhy(t *testing.T) {
	disk := memfs.New()
	f, apply := inMemory(t, disk)
	disk.Limit(4 * testSegment)
	for range 100 {
		apply()
	}
	require.ErrorIs(t, f.Err(), rocketstore.ErrDiskFull)
	require.ErrorContains(t, f.Err(), "make room")
	_, err := f.Snapshot()
	require.Error(t, err, "a snapshot would cover the skipped entries")
}

func TestSnapshotSyncsTheStore(t *testing.T) {
	f, apply := inMemory(t, memfs.New())
	require.Nil(t, apply())
	unsynced, _ := f.store.Load().Backlog()
	require.Positive(t, unsynced)
	s, err := f.Snapshot()
	require.NoError(t, err)
	require.NoError(t, s.Persist(new(raft.DiscardSnapshotSink)))
	unsynced, _ = f.store.Load().Backlog()
	require.Zero(t, unsynced)
}

func TestLeaderThatCannotWriteItsIndexMakesWay(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	leader := g.leader()
	require.NoError(t, os.RemoveAll(filepath.Join(g.opts[leader].Dir, "index")))
	require.NoError(t, os.WriteFile(filepath.Join(g.opts[leader].Dir, "index"), nil, 0o600))
	g.store(with(t, "T", message.PropertyKeys, "k"))
	require.ErrorContains(t, g.failure(leader), "index")
	g.put("T", 1)
}

func TestLeaderKeepsTheEntriesThatAJoinerNeeds(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 20, 10)
	sink, err := f.Snapshots.Create(1, 15, 1, raft.Configuration{}, 1, nil)
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	term := &Term{}
	f.member.files = f.Dir
	f.member.term.Store(term)
	for _, tt := range []struct{ applied, first uint64 }{{5, 5}, {20, 15}} {
		term.reports.Store(&map[string]Status{"joiner": {Applied: tt.applied}})
		require.NoError(t, f.member.compact())
		first, err := f.FirstIndex()
		require.NoError(t, err)
		require.Equal(t, tt.first, first)
	}
}

func TestMemberWhoseRaftFolderIsRemovedStops(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	leader := g.leader()
	require.NoError(t, os.Rename(filepath.Join(g.opts[leader].Dir, raftdir.Name), filepath.Join(golden.TempDir(t), "gone")))
	require.ErrorContains(t, g.failure(leader), raftdir.Name)
	g.put("T", 1)
}
