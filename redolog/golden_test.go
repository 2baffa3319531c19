package redolog_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/redolog"
)

func goldenEntries(e *golden.Expected) []redolog.Entry {
	var out []redolog.Entry
	for _, u := range e.RedoLog() {
		out = append(out, redolog.Entry{
			Index: u.Index, PhysicalOffset: u.PhysicalOffset, Size: u.Size, TagsCode: u.TagsCode,
		})
	}
	return out
}

func openGolden(t *testing.T, store string, e *golden.Expected, readOnly bool) *redolog.Log {
	t.Helper()
	fsys := ostest.OpenDir(t, store, nil)
	return open(t, fsys, &redolog.Options{SegmentSize: e.Config().RedoLogFileSize, ReadOnly: readOnly})
}

func TestRealStores(t *testing.T) {
	for _, name := range golden.Names("3.1.4") {
		t.Run(name, func(t *testing.T) {
			e := golden.Load(t, name)
			store := golden.Unpack(t, name)
			t.Run("their units are read", func(t *testing.T) { readRealStore(t, store, e) })
			t.Run("writing again gives their bytes", func(t *testing.T) { writeAgain(t, store, e) })
		})
	}
}

// readRealStore compares the real broker's units with what the scan and the log read. Folded, the units of several files give the
// open transactions; the original reads the first file only.
func readRealStore(t *testing.T, store string, e *golden.Expected) {
	t.Helper()
	want := goldenEntries(e)
	before := golden.Snapshot(t, store)
	log := openGolden(t, store, e, true)
	require.Empty(t, log.Notices())

	var scanned, replayed []redolog.Entry
	for _, s := range log.Segments() {
		f, err := os.Open(filepath.Join(store, s.Name))
		require.NoError(t, err)
		for entry, err := range redolog.Scan(s.Name, s.Start, f, s.Length) {
			require.NoError(t, err)
			scanned = append(scanned, entry)
		}
		require.NoError(t, f.Close())
	}
	require.Equal(t, want, scanned)
	for entry, err := range log.Replay(0) {
		require.NoError(t, err)
		replayed = append(replayed, entry)
	}
	require.Equal(t, want, replayed)
	end, err := log.FindEnd(true)
	require.NoError(t, err)
	require.Equal(t, int64(len(want)), end)

	set, err := log.OpenSet()
	require.NoError(t, err)
	wantOpen := slices.Sorted(slices.Values(e.Derived().OpenByRedoLog))
	require.Equal(t, wantOpen, slices.Collect(set.All()))
	require.NoError(t, log.Close())
	require.Equal(t, before, golden.Snapshot(t, store))
}

// writeAgain sends the same events through our log and expects the real broker's files, byte for byte; sending them
// twice changes nothing.
func writeAgain(t *testing.T, theirs string, e *golden.Expected) {
	t.Helper()
	ours := t.TempDir()
	log := openGolden(t, ours, e, false)
	for twice := range 2 {
		for _, entry := range goldenEntries(e) {
			appended, err := log.Append(entry.Unit)
			require.NoError(t, err)
			require.Equal(t, twice == 0, appended)
		}
	}
	require.NoError(t, log.Sync(0))
	require.NoError(t, log.Close())
	require.Equal(t, layout.ReadAll(t, theirs), layout.ReadAll(t, ours))
}

// The torn commit's stale unit goes with the commit log, and its transaction is open again.
func TestRealStoreIsCutWithItsCommitLog(t *testing.T) {
	const name = "rocketmq-3.1.4/abort-torn"
	e := golden.Load(t, name)
	log := openGolden(t, golden.Unpack(t, name), e, false)
	removed, err := log.TruncateFrom(e.Derived().LogEnd)
	require.NoError(t, err)
	require.Equal(t, int64(1), removed)
	set, err := log.OpenSet()
	require.NoError(t, err)
	var want []int64
	for _, open := range e.Derived().OpenTransactions {
		want = append(want, open.PhysicalOffset)
	}
	require.Equal(t, slices.Sorted(slices.Values(want)), slices.Collect(set.All()))
	require.Equal(t, 8, set.Len())
}
