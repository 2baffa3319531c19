package txstate_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/tabletest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/txstate"
)

// perFile is the number of records in a file of most tests.
const perFile = tabletest.PerFile

var layout = tabletest.Layout{Dir: txstate.Dir, EntrySize: txstate.RecordSize, SegmentSize: perFile * txstate.RecordSize}

func small() *txstate.Options { return &txstate.Options{SegmentSize: perFile * txstate.RecordSize} }

func open(t testing.TB, fsys mappedfile.FS, o *txstate.Options) *txstate.Table {
	t.Helper()
	table, err := txstate.Open(fsys, txstate.Dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, table.Abandon()) })
	return table
}

// Success is success, and 4 bytes change.
func TestUpdateChangesTheStateOnly(t *testing.T) {
	fsys := memfs.New()
	table := filled(t, fsys, 25)
	before := layout.Read(t, fsys, 240)
	resolved, err := table.Update(13, record(13).CommitOffset, record(13).GroupHash, txstate.RolledBack)
	require.NoError(t, err)
	require.False(t, resolved)
	before[3*txstate.RecordSize+23] = 12
	require.Equal(t, before, layout.Read(t, fsys, 240))
	r, err := table.Get(13)
	require.NoError(t, err)
	require.Equal(t, txstate.RolledBack, r.State)
}

func TestUpdateRefusesWhatIsNotTheRecords(t *testing.T) {
	fsys := memfs.New()
	table := filled(t, fsys, 25)
	_, err := table.DeleteBefore(record(10).CommitOffset)
	require.NoError(t, err)
	want := record(13)
	before := layout.Read(t, fsys, 240)
	for _, tt := range []struct {
		name         string
		number       int64
		commitOffset int64
		groupHash    int32
		err          error
	}{
		{"another message", 13, want.CommitOffset + 1, want.GroupHash, txstate.ErrOtherMessage},
		{"another group", 13, want.CommitOffset, want.GroupHash + 1, txstate.ErrOtherGroup},
		{"another message and group", 13, 0, 99, txstate.ErrOtherMessage},
		{"not written yet", 25, want.CommitOffset, want.GroupHash, txstate.ErrNotFound},
		{"far away", math.MaxInt64, want.CommitOffset, want.GroupHash, txstate.ErrNotFound},
		{"negative", -1, want.CommitOffset, want.GroupHash, txstate.ErrNotFound},
		{"in a deleted file", 3, record(3).CommitOffset, record(3).GroupHash, txstate.ErrNotFound},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := table.Update(tt.number, tt.commitOffset, tt.groupHash, txstate.Committed)
			require.ErrorIs(t, err, tt.err)
			require.Equal(t, before, layout.Read(t, fsys, 240))
		})
	}
	_, err = table.Update(13, want.CommitOffset, want.GroupHash, txstate.Prepared)
	require.ErrorContains(t, err, "unknown state: prepared")
	layout.Harm(t, fsys, 14, 23, 9)
	_, err = table.Update(14, record(14).CommitOffset, record(14).GroupHash, txstate.Committed)
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
}

// The first decision wins.
func TestUpdateOfAResolvedRecordChangesNothing(t *testing.T) {
	table := filled(t, memfs.New(), 3)
	want := record(1)
	resolved, err := table.Update(1, want.CommitOffset, want.GroupHash, txstate.Committed)
	require.NoError(t, err)
	require.False(t, resolved)
	for _, to := range []txstate.State{txstate.Committed, txstate.RolledBack} {
		resolved, err = table.Update(1, want.CommitOffset, want.GroupHash, to)
		require.NoError(t, err)
		require.True(t, resolved)
	}
	r, err := table.Get(1)
	require.NoError(t, err)
	require.Equal(t, txstate.Committed, r.State)
}

// Dispatching the commit log again appends what is there already.
func TestAppendOfWhatIsThereChangesNothing(t *testing.T) {
	fsys := memfs.New()
	table := filled(t, fsys, 12)
	_, err := table.Update(5, record(5).CommitOffset, record(5).GroupHash, txstate.Committed)
	require.NoError(t, err)
	before := layout.Read(t, fsys, 0)
	for i := range int64(12) {
		require.NoError(t, table.Append(i, record(i)))
	}
	require.Equal(t, before, layout.Read(t, fsys, 0))
	n, err := table.Len()
	require.NoError(t, err)
	require.Equal(t, 11, n)

	err = table.Append(4, record(5))
	mismatch, ok := errors.AsType[*txstate.MismatchError](err)
	require.True(t, ok)
	require.Equal(t, int64(4), mismatch.Number)
	require.ErrorContains(t, mismatch, fmt.Sprintf("have %+v, want %+v", record(4), record(5)))
	require.ErrorContains(t, err, "record 4 already exists and differs")
	other := record(4)
	other.State = txstate.Committed // it is prepared, and Append does not resolve
	require.ErrorAs(t, table.Append(4, other), &mismatch)
	require.Equal(t, before, layout.Read(t, fsys, 0))
}

func TestAppendRefusesWhatCannotBeARecord(t *testing.T) {
	table := filled(t, memfs.New(), 1)
	for _, r := range []txstate.Record{{}, {Size: 1}, {Size: 1, State: 5}, {CommitOffset: -1, Size: 1, State: txstate.Prepared}} {
		require.Error(t, table.Append(1, r))
	}
	require.ErrorIs(t, table.Append(-1, record(0)), txstate.ErrNotFound)
	require.ErrorIs(t, table.Append(math.MaxInt64, record(0)), txstate.ErrNotFound)
	require.Equal(t, int64(1), table.Next())
}

// Somebody cuts a file that is mapped: an error, not the end of the process.
func TestFileCutUnderTheTableIsAnError(t *testing.T) {
	ostest.SkipOnWindows(t, ostest.KeepsMappedFiles)
	dir := t.TempDir()
	fsys := ostest.OpenDir(t, dir, nil)
	const size = 1000 * txstate.RecordSize
	table := open(t, fsys, &txstate.Options{SegmentSize: size})
	require.NoError(t, table.Fill(999, txstate.Filler(record(0))))
	require.NoError(t, table.Append(999, record(999)))
	require.NoError(t, os.Truncate(path.Join(dir, txstate.Dir, mappedfile.SegmentName(0)), 0))
	_, err := table.Get(999)
	require.ErrorIs(t, err, mappedfile.ErrFault)
	_, err = table.Update(999, record(999).CommitOffset, record(999).GroupHash, txstate.Committed)
	require.ErrorIs(t, err, mappedfile.ErrFault)
	for e, err := range table.All(0) {
		require.Equal(t, int64(999), e.Number)
		require.ErrorIs(t, err, mappedfile.ErrFault)
	}
	for _, err := range table.Records(0) {
		require.ErrorIs(t, err, mappedfile.ErrFault)
	}
	_, err = table.FindEnd(true)
	require.ErrorIs(t, err, mappedfile.ErrFault)
}
