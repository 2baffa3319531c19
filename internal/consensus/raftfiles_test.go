package consensus

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
)

// testFiles are raft's files of a member that does not run.
type testFiles struct {
	*testing.T
	*raftdir.Dir
	member *Member
}

func newTestFiles(t *testing.T) *testFiles {
	f := &testFiles{T: t, member: newMember(t.Context(), *newGroup(t).opts[0])}
	var err error
	f.Dir, err = f.member.createRaftFiles(&Layout{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	return f
}

func (f *testFiles) add(from, to uint64, size int) {
	for i := from; i <= to; i++ {
		e := entry{log: bytes.Repeat([]byte("x"), size)}
		require.NoError(f, f.StoreLogs([]*raft.Log{{Index: i, Term: 1, Data: e.encode()}}))
	}
}

// reopen returns the number of entries after the snapshot.
func (f *testFiles) reopen() (n int, err error) {
	require.NoError(f, f.Close())
	f.Dir, err = f.member.openRaftFiles()
	require.NoError(f, err)
	err = f.Scan(func(*raft.Log) error { n++; return nil })
	return n, err
}

func (f *testFiles) requireEntries(want int) {
	n, err := f.reopen()
	require.NoError(f, err)
	require.Equal(f, want, n)
}

func TestRaftLogOpensAfterItsTailWasCut(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 5, 10)
	require.NoError(t, f.DeleteRange(4, 5))
	f.add(4, 4, 10)
	f.requireEntries(4)
	f.add(5, 5, 1<<20) // starts a change of segment
	require.NoError(t, f.DeleteRange(5, 5))
	f.add(5, 6, 10)
	f.requireEntries(6)
}

func TestRaftLogContinuesAfterAStopDuringACopy(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 3, 10)
	sink, err := f.Snapshots.Create(1, 10, 1, raft.Configuration{}, 1, nil)
	require.NoError(t, err)
	require.NoError(t, sink.Close())
	f.requireEntries(0)
	f.add(11, 11, 10)
	f.requireEntries(1)
}

func TestDamagedEntryIsNeverPassedOn(t *testing.T) {
	f := newTestFiles(t)
	f.add(1, 3, 10)
	rewrite(t, filepath.Join(f.member.raftPath(), "*.wal"), func(b []byte) []byte { return bytes.Replace(b, []byte("xxxx"), []byte("xyxx"), 1) })
	var l raft.Log
	require.NoError(t, f.GetLog(1, &l))
	require.Empty(t, l.Data)
	require.ErrorContains(t, f.member.Err(), "entry 1: wrong checksum")
	f.requireEntries(0)
	require.True(t, f.Testimony().Doubt)
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x08\xcb\xd4\x31\x94"), int64(7))
	f.Fuzz(func(t *testing.T, b []byte, n int64) {
		_, _ = decodeEntry(b)
		_ = newState().advance(b, testSegment)
		want := entry{uint64(n), n, append([]byte{}, b...), &edit{Start: n}}
		got, err := decodeEntry(want.encode())
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}

// A leader repeats a call or a snapshot when it has missed the answer.
func TestFollowerAcceptsRepeatedCallsAfterASnapshot(t *testing.T) {
	g := newGroup(t)
	founder := newMember(t.Context(), *g.opts[0])
	require.NoError(t, founder.found())
	leader, joiner := founder.Status(), newMember(t.Context(), *g.opts[1])
	require.NoError(t, joiner.examineDirectory())
	require.NoError(t, joiner.join(&leader))
	g.start(1)
	g.await("raft", func() bool { return g.members[1].Status().Role == Follower })
	link, to := newTransport(founder, newRaftLogger(founder.opts.Logger)), serverOf(joiner.identity.ID, joiner.opts.Self)
	defer link.Close()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	for range 2 {
		text := bytes.NewBufferString(`{"format":1,"index":10}`)
		require.NoError(t, link.InstallSnapshot(to.ID, to.Address, &raft.InstallSnapshotRequest{
			RPCHeader: header, SnapshotVersion: 1, Term: 1, LastLogIndex: 10, LastLogTerm: 1, Size: int64(text.Len()),
			Configuration: raft.EncodeConfiguration(raft.Configuration{}),
		}, new(raft.InstallSnapshotResponse), text))
		for range 2 {
			var resp raft.AppendEntriesResponse
			require.NoError(t, link.AppendEntries(to.ID, to.Address, &raft.AppendEntriesRequest{
				RPCHeader: header, Term: 1, PrevLogEntry: 10, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 11, Term: 1, Type: raft.LogNoop}},
			}, &resp))
			require.True(t, resp.Success)
		}
	}
}
