package raftdir

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestRaftLogContinuesAfterAStopBetweenTwoSegments(t *testing.T) {
	store := t.TempDir()
	fsys, err := mappedfile.OpenDir(store, nil)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	o := Options{
		Path: filepath.Join(store, Name), SegmentSize: 1 << 20, CachedEntries: 1, Logger: hclog.NewNullLogger(),
		Fail: func(err error) { t.Error(err) }, Explain: func(err error) error { return err },
		Commands: Commands{
			Check:  func(b []byte) error { require.Empty(t, bytes.Trim(b, "x")); return nil },
			LogEnd: func(*raft.Log) int64 { return 0 },
		},
	}
	d, err := Create(fsys, o)
	require.NoError(t, err)
	add := func(index uint64, size int) {
		require.NoError(t, d.StoreLogs([]*raft.Log{{Index: index, Term: 1, Data: bytes.Repeat([]byte("x"), size)}}))
	}
	reopen := func() (entries int) {
		require.NoError(t, d.Close())
		d, err = Open(fsys, o)
		require.NoError(t, err)
		require.NoError(t, d.Scan(func(*raft.Log) error { entries++; return nil }))
		return entries
	}
	add(1, 10)
	add(2, 10)
	before, err := d.meta.BoltMetaDB.Load(o.Path)
	require.NoError(t, err)
	add(3, 1<<20)
	require.NoError(t, d.WAL.Close())
	require.NoError(t, d.meta.CommitState(before))
	require.Equal(t, 3, reopen())
	add(4, 10)
	require.Equal(t, 4, reopen())
	require.NoError(t, d.Close())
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
	f.Fuzz(func(t *testing.T, b []byte, entries uint64) {
		require.False(t, endsAfter(b, entries) && endsAfter(append(slices.Clone(b), 1), entries))
		if said, ok := decodeTestimony(b); ok {
			require.Equal(t, b, said.Encode())
		}
	})
}
