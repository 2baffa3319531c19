package raftdir

import (
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// newFolder returns the files of an empty store, and options for its raft folder.
func newFolder(t *testing.T) (mappedfile.FS, Options) {
	store := golden.TempDir(t)
	fsys, err := mappedfile.OpenDir(store, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = fsys.(io.Closer).Close() })
	return fsys, Options{
		Path: filepath.Join(store, Name), SegmentSize: 1 << 20, CachedEntries: 1, Logger: hclog.NewNullLogger(),
		Fail: func(err error) { t.Error(err) }, Explain: func(err error) error { return err },
		Commands: Commands{Check: func([]byte) error { return nil }, LogEnd: func(*raft.Log) int64 { return 0 }},
	}
}

func TestAFailedVoteKeepsTheEvidenceOfAForgottenOne(t *testing.T) {
	fsys, o := newFolder(t)
	var failure error
	o.Fail = func(err error) { failure = err }
	d, err := Create(fsys, o)
	require.NoError(t, err)
	require.NoError(t, d.SetUint64([]byte(keyTerm), 5))
	older := binary.LittleEndian.AppendUint64(nil, 4)
	require.NoError(t, d.meta.SetStable([]byte(keyTerm), older)) // a damaged database falls back to its previous content
	require.NoError(t, d.Set(nil, []byte("x")))                  // the database refuses an empty key
	require.Error(t, failure)
	require.NoError(t, d.Close())

	d, err = Open(fsys, o)
	require.NoError(t, err)
	defer d.Close()
	term, err := d.GetUint64([]byte(keyTerm))
	require.NoError(t, err)
	require.EqualValues(t, 6, term, "the member may have voted in term 5")
}

func TestAFailedOpeningDoesNotMakeALaggingWitnessExact(t *testing.T) {
	fsys, o := newFolder(t)
	d, err := Create(fsys, o)
	require.NoError(t, err)
	require.NoError(t, d.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}))
	afterPowerCut := d.Testimony()
	afterPowerCut.Last.Index = 1
	afterPowerCut.Boot++
	require.NoError(t, d.Close())
	file := filepath.Join(filepath.Dir(o.Path), witnessFile)
	require.NoError(t, os.WriteFile(file, afterPowerCut.Encode(), 0o600))

	failed := false
	_, err = Open(faultfs.On(fsys, faultfs.Write, func(c faultfs.Call) error {
		if failed {
			return c.Do()
		}
		failed = true
		return io.ErrShortWrite
	}), o)
	require.ErrorIs(t, err, io.ErrShortWrite)
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	said, _ := decodeTestimony(b)
	require.Equal(t, afterPowerCut, said, "with this boot's id, the witness would vouch that entry 1 was the last")
}
