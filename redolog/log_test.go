package redolog_test

import (
	"os"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/tabletest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/redolog"
)

// perFile is the number of units in a file of most tests.
const perFile = tabletest.PerFile

var layout = tabletest.Layout{Dir: redolog.Dir, EntrySize: redolog.UnitSize, SegmentSize: perFile * redolog.UnitSize}

func small() *redolog.Options { return &redolog.Options{SegmentSize: perFile * redolog.UnitSize} }

func open(t testing.TB, fsys mappedfile.FS, o *redolog.Options) *redolog.Log {
	t.Helper()
	log, err := redolog.Open(fsys, redolog.Dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, log.Abandon()) })
	return log
}

func indexes(t testing.TB, log *redolog.Log, from int64) []int64 {
	t.Helper()
	var out []int64
	for e, err := range log.Replay(from) {
		require.NoError(t, err)
		require.Equal(t, unit(e.Index), e.Unit)
		out = append(out, e.Index)
	}
	return out
}

func span(from, to int64) []int64 {
	var out []int64
	for ; from < to; from++ {
		out = append(out, from)
	}
	return out
}

// Dispatching the commit log again appends nothing twice.
func TestAppendSkipsWhatIsThere(t *testing.T) {
	fsys := memfs.New()
	log := filled(t, fsys, 12)
	before := layout.Read(t, fsys, 200)
	for again := range 2 {
		if again == 1 {
			log = reopen(t, fsys, log)
		}
		for i := range int64(12) {
			appended, err := log.Append(unit(i))
			require.NoError(t, err)
			require.False(t, appended)
		}
		require.Equal(t, before, layout.Read(t, fsys, 200))
	}
}

func TestAppendRefusesWhatCannotBeAUnit(t *testing.T) {
	log := filled(t, memfs.New(), 1)
	for _, u := range []redolog.Unit{{}, {PhysicalOffset: 1 << 40}, {PhysicalOffset: -1, Size: 1}, {PhysicalOffset: 1 << 40, Size: 1, TagsCode: -2}} {
		_, err := log.Append(u)
		require.Error(t, err)
	}
	_, next := log.Bounds()
	require.Equal(t, int64(1), next)
}

func TestDirIsThatOfRocketMQ(t *testing.T) {
	require.Equal(t, "transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0", redolog.Dir)
}

func TestClosedLogRefusesToReplay(t *testing.T) {
	log := filled(t, memfs.New(), 2)
	require.NoError(t, log.Close())
	for _, err := range log.Replay(0) {
		require.ErrorIs(t, err, mappedfile.ErrClosed)
	}
	_, err := log.OpenSet()
	require.ErrorIs(t, err, mappedfile.ErrClosed)
}

func TestReplayPassesOverInvalidData(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, filled(t, fsys, 35).Close())
	layout.Harm(t, fsys, 14, 8, 0xFF)
	log := open(t, fsys, small())
	n := 0
	for e, err := range log.Replay(3) {
		require.Equal(t, int64(n)+3, e.Index)
		n++
		if e.Index == 14 {
			require.ErrorIs(t, err, mappedfile.ErrCorrupt)
			require.ErrorContains(t, err, redolog.Dir+"/00000000000000000200: offset 80: redo log unit 14: message size is not positive")
		} else {
			require.NoError(t, err)
		}
	}
	require.Equal(t, 32, n)
	_, err := log.Get(14)
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	_, err = log.OpenSet()
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	for e, err := range log.Replay(0) {
		require.NoError(t, err)
		require.Zero(t, e.Index)
		break
	}
}

// A file is missing between two others: what is there is found.
func TestGapBetweenFilesIsPassedOver(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, filled(t, fsys, 35).Close())
	require.NoError(t, fsys.Remove(redolog.Dir+"/00000000000000000200"))
	log := open(t, fsys, small())
	require.Len(t, log.Notices(), 1)
	require.Equal(t, append(span(0, 10), span(20, 35)...), indexes(t, log, 0))
	removed, err := log.TruncateFrom(unit(15).PhysicalOffset)
	require.NoError(t, err)
	require.Equal(t, int64(25), removed)
	require.Equal(t, []string{"00000000000000000000"}, layout.Names(t, fsys))
	require.Equal(t, span(0, 10), indexes(t, log, 0))
}

// Somebody cuts a file that is mapped: an error, not the end of the process.
func TestFileCutUnderTheLogIsAnError(t *testing.T) {
	ostest.SkipOnWindows(t, ostest.KeepsMappedFiles)
	dir := t.TempDir()
	fsys := ostest.OpenDir(t, dir, nil)
	log := open(t, fsys, nil)
	_, err := log.Append(unit(0))
	require.NoError(t, err)
	require.NoError(t, os.Truncate(path.Join(dir, redolog.Dir, mappedfile.SegmentName(0)), 0))
	_, err = log.Get(0)
	require.ErrorIs(t, err, mappedfile.ErrFault)
	_, err = log.OpenSet()
	require.ErrorIs(t, err, mappedfile.ErrFault)
	_, err = log.FindEnd(true)
	require.ErrorIs(t, err, mappedfile.ErrFault)
	_, err = log.TruncateFrom(0)
	require.ErrorIs(t, err, mappedfile.ErrFault)
}
