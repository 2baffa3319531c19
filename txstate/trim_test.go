package txstate_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/txstate"
)

// A table of one file without a record may begin anywhere.
func TestEmptyFileDoesNotFixTheFirstNumber(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, filled(t, fsys, 1).Close())
	layout.Harm(t, fsys, 0, 0, make([]byte, txstate.RecordSize)...)
	table := open(t, fsys, small())
	require.Zero(t, table.Next())
	require.NoError(t, table.Append(3, record(3)))
	require.Equal(t, []string{"00000000000000000000"}, layout.Names(t, fsys))
	require.Equal(t, txstate.Filler(record(3)), get(t, table, 0))

	require.NoError(t, table.TruncateAfter(0))
	require.NoError(t, table.Append(25, record(25)))
	require.Equal(t, []string{"00000000000000000480"}, layout.Names(t, fsys))
}

// What is cut is gone from the disk, and cutting again changes nothing.
func TestTruncateAfterRemovesFromDisk(t *testing.T) {
	fsys := memfs.New()
	table := filled(t, fsys, 35)
	require.NoError(t, table.TruncateAfter(14))
	require.Equal(t, []string{"00000000000000000000", "00000000000000000240"}, layout.Names(t, fsys))
	b := layout.Read(t, fsys, 240)
	require.Equal(t, make([]byte, 6*txstate.RecordSize), b[4*txstate.RecordSize:])
	require.Equal(t, int64(14), table.Next())
	require.Len(t, openNumbers(t, table, 0), 14)
	_, err := table.Get(14)
	require.ErrorIs(t, err, txstate.ErrNotFound)
	require.NoError(t, table.TruncateAfter(14))
	require.NoError(t, table.TruncateAfter(99))
	require.Equal(t, int64(14), table.Next())
	require.Equal(t, b, layout.Read(t, fsys, 240))
	require.NoError(t, table.Append(14, record(14)))
	require.Equal(t, int64(15), reopen(t, fsys, table).Next())
}

func TestTruncateAfterTheFirstNumberLeavesNoFile(t *testing.T) {
	fsys := memfs.New()
	table := open(t, fsys, small())
	for i := int64(12); i < 35; i++ {
		require.NoError(t, table.Append(i, record(i)))
	}
	require.NoError(t, table.TruncateAfter(7))
	require.Empty(t, layout.Names(t, fsys))
	require.Equal(t, int64(7), table.Next())
	require.Empty(t, openNumbers(t, table, 0))
	require.NoError(t, table.Append(7, record(7)))
	require.Equal(t, []string{"00000000000000000000"}, layout.Names(t, fsys))
}

// Also where an open record of a file has a later message than the file's last record.
func TestDeleteBeforeKeepsFilesWithOpenMessages(t *testing.T) {
	for _, load := range []bool{true, false} {
		fsys := memfs.New()
		table := open(t, fsys, small())
		for i := range int64(35) {
			r := record(i)
			if i == 4 {
				r.CommitOffset = record(22).CommitOffset
			}
			require.NoError(t, table.Append(i, r))
		}
		if !load {
			table = reopen(t, fsys, table)
		}
		_, err := table.DeleteBefore(record(20).CommitOffset)
		require.NoError(t, err)
		require.Len(t, layout.Names(t, fsys), 4)
		resolve(t, table, 4)
		_, err = table.DeleteBefore(record(20).CommitOffset)
		require.NoError(t, err)
		require.Len(t, layout.Names(t, fsys), 2)
	}
}
