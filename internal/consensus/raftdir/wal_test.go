package raftdir

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// testLog is a folder with segments of 4 KiB, and the entries that its log must hold.
type testLog struct {
	*Dir
	t    *testing.T
	fsys mappedfile.FS
	want []*raft.Log
}

func newTestLog(t *testing.T) *testLog {
	fsys, o := newFolder(t)
	o.SegmentSize = 4 << 10
	d, err := Create(fsys, o)
	require.NoError(t, err)
	l := &testLog{Dir: d, t: t, fsys: fsys}
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

// add appends one entry for each size.
func (l *testLog) add(index uint64, sizes ...int) {
	var logs []*raft.Log
	for i, size := range sizes {
		logs = append(logs, &raft.Log{Index: index + uint64(i), Term: 1, Data: bytes.Repeat([]byte{byte(size) | 1}, size)})
	}
	require.NoError(l.t, l.StoreLogs(logs))
	l.want = append(l.want, logs...)
}

func (l *testLog) remove(from, to uint64) {
	require.NoError(l.t, l.DeleteRange(from, to))
	l.want = slices.DeleteFunc(l.want, func(e *raft.Log) bool { return e.Index >= from && e.Index <= to })
}

func (l *testLog) reopen() {
	require.NoError(l.t, l.Close())
	var err error
	l.Dir, err = Open(l.fsys, l.opts)
	require.NoError(l.t, err)
}

// check compares the log with the wanted entries, and the folder with the list of segments.
func (l *testLog) check() (first, last uint64) {
	if len(l.want) > 0 {
		first, last = l.want[0].Index, l.want[len(l.want)-1].Index
	}
	gotFirst, gotLast, err := l.bounds()
	require.NoError(l.t, err)
	require.Equal(l.t, []uint64{first, last}, []uint64{gotFirst, gotLast})
	var got raft.Log
	for _, want := range l.want {
		require.NoError(l.t, l.read(want.Index, &got))
		require.Equal(l.t, *want, got)
	}
	for _, index := range []uint64{0, first - 1, last + 1} {
		require.ErrorIs(l.t, l.read(index, &got), raft.ErrLogNotFound)
	}
	require.False(l.t, l.Testimony().Doubt)
	files, err := l.meta.files.List()
	require.NoError(l.t, err)
	require.Len(l.t, files, len(l.list.Load().segments))
	return first, last
}

func TestRaftLogAgreesWithAList(t *testing.T) {
	l, random := newTestLog(t), rand.New(rand.NewPCG(1, 2))
	for range longtest.Size(200, 20000) {
		first, last := l.check()
		some := first + random.Uint64N(last-first+2) // an entry, or the index after the last one
		switch random.IntN(8) {
		case 0:
			l.remove(0, some)
		case 1:
			l.remove(some, last)
		case 2:
			l.reopen()
		default:
			sizes := []int{1 + random.IntN(5000), 1 + random.IntN(500), 1}
			l.add(cmp.Or(last, random.Uint64N(9))+1, sizes[random.IntN(3):]...)
		}
	}
}

func TestRaftLogContinuesAfterAStopBetweenTwoSegments(t *testing.T) {
	for name, fail := range map[string]func(*testLog){
		"before the list is saved":   func(l *testLog) { require.NoError(t, l.meta.Close()) },
		"before the file is created": func(l *testLog) { l.disk.folder = refusingFolder{l.disk.folder, l.disk.folder.(io.Closer)} },
	} {
		t.Run(name, func(t *testing.T) {
			l := newTestLog(t)
			l.add(1, 10, 5000)
			fail(l)
			l.opts.Fail = func(error) {}
			err := l.StoreLog(&raft.Log{Index: 3, Term: 1})
			require.Error(t, err)
			require.ErrorIs(t, l.DeleteRange(0, 1), err, "a failed write is final")
			l.reopen()
			if l.Testimony().Boot == 0 { // without a boot id, a missing file may have had entries
				require.NoError(t, l.SetDoubt(false))
			}
			l.add(3, 10)
			l.reopen()
			l.check()
		})
	}
}

type refusingFolder struct {
	mappedfile.FS
	io.Closer
}

func (refusingFolder) OpenFile(string, int, os.FileMode) (mappedfile.File, error) {
	return nil, os.ErrPermission
}

func TestAReaderOfADeletedEntryFindsNoDamage(t *testing.T) {
	l := newTestLog(t)
	l.add(1, 5000)
	l.add(2, 10)
	second := &l.list.Load().segments[1]
	second.file = overtakenFile{second.file, func() { l.remove(2, 2) }}
	require.ErrorIs(t, l.read(2, new(raft.Log)), raft.ErrLogNotFound)
}

// overtakenFile calls overtake before each read.
type overtakenFile struct {
	types.SegmentReader
	overtake func()
}

func (f overtakenFile) GetLog(index uint64) (*types.PooledBuffer, error) {
	f.overtake()
	return f.SegmentReader.GetLog(index)
}

// A member may go back to the previous release until its group has finished the upgrade.
func TestEntriesAreEncodedAsByRaftWAL(t *testing.T) {
	l := raft.Log{Index: 300, Term: 2, Type: raft.LogBarrier, Data: []byte("ab"), Extensions: []byte("c"), AppendedAt: time.Unix(1, 2).UTC()}
	b, err := appendLog(nil, &l)
	require.NoError(t, err)
	require.Equal(t, "ac0202040261620163010000000e7791f70100000002ffff", hex.EncodeToString(b))
}

func TestACutDatabaseOfVotesIsAnError(t *testing.T) {
	ostest.SkipOnWindows(t, ostest.KeepsMappedFiles)
	for pages := range 3 {
		dir, key := t.TempDir(), []byte(keyTerm)
		m := &walMeta{files: walFiles{dir: dir}}
		state, err := m.Load(dir)
		require.NoError(t, err)
		require.NoError(t, m.SetStable(key, key))
		require.NoError(t, os.Truncate(filepath.Join(dir, metadb.FileName), int64(pages*os.Getpagesize())))
		_, err = m.GetStable(key)
		require.ErrorContains(t, err, metadb.FileName)
		require.Error(t, m.SetStable(key, key))
		require.Error(t, m.CommitState(state))
		require.NoError(t, m.Close())
	}
}

func FuzzRaftFiles(f *testing.F) {
	f.Add((&Testimony{Last: Position{1, 2}, Doubt: true}).Encode(), uint64(1))
	entry, _ := appendLog(nil, &raft.Log{Index: 1, Data: []byte("x")})
	f.Add(entry, uint64(1))
	f.Fuzz(func(t *testing.T, b []byte, entries uint64) {
		require.False(t, endsAfter(b, entries) && endsAfter(append(slices.Clone(b), 1), entries))
		var l, again raft.Log
		if decodeLog(b, &l) == nil {
			l.AppendedAt = l.AppendedAt.UTC()
			encoded, err := appendLog(nil, &l)
			require.NoError(t, err)
			require.NoError(t, decodeLog(encoded, &again))
			require.Equal(t, l.Data, again.Data)
		}
		if said, ok := decodeTestimony(b); ok {
			require.Equal(t, b, said.Encode())
		}
	})
}
