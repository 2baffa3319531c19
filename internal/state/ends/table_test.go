package ends_test

import (
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func load(t *testing.T, fsys *memfs.FS) *ends.Table {
	t.Helper()
	table, err := ends.Load(fsys)
	require.NoError(t, err)
	return table
}

func TestRaiseAndLowerEachMoveOneWay(t *testing.T) {
	fsys := memfs.New()
	table := load(t, fsys)
	table.Raise("T", 0, 9)
	table.Raise("T", 0, 7)
	table.Lower("T", 0, 12)
	table.Raise("a@b", 1, 5)
	table.Lower("a@b", 1, 3)
	table.Raise("Gone", 0, 4)
	table.Lower("Gone", 0, 0)
	require.NoError(t, table.Save(fsys))
	require.Equal(t, map[names.Queue]int64{{Topic: "T"}: 9, {Topic: "a@b", ID: 1}: 3}, load(t, fsys).All())
}

func TestATableWithoutChangesWritesNothing(t *testing.T) {
	fsys := memfs.New()
	table := load(t, fsys)
	table.Raise("T", 0, 0)
	table.Lower("T", 0, 0)
	require.NoError(t, table.Save(fsys))
	_, err := fsys.OpenFile(layout.Ends, os.O_RDONLY, 0)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestAFailedSaveIsMadeUpForByTheNext(t *testing.T) {
	fsys := memfs.New()
	table := load(t, fsys)
	table.Raise("T", 0, 9)
	full := faultfs.On(fsys, faultfs.Write, func(faultfs.Call) error { return syscall.ENOSPC })
	require.ErrorIs(t, table.Save(full), syscall.ENOSPC)
	require.NoError(t, table.Save(fsys))
	require.EqualValues(t, 9, load(t, fsys).Next("T", 0))
}

func TestADamagedFileYieldsAnEmptyTableAndTheReason(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, fsys.MkdirAll("config", 0o750))
	require.NoError(t, fsys.WriteFile(layout.Ends, []byte(`{"queues":{"T@0":`)))
	table := load(t, fsys)
	require.ErrorContains(t, table.Damage(), layout.Ends)
	require.Empty(t, table.All())
}

func TestAnEntryLastsUntilTheUnitsBeginAtIt(t *testing.T) {
	queues, err := consumequeue.OpenTable(memfs.New(), "consumequeue", &consumequeue.Options{SegmentSize: 200})
	require.NoError(t, err)
	defer queues.Close()
	unit := consumequeue.Unit{PhysicalOffset: 100, Size: 100}
	short, err := queues.Ensure("Short", 0)
	require.NoError(t, err)
	require.NoError(t, short.Append(0, unit))

	table := new(ends.Table)
	table.Raise("Short", 0, 4)
	table.Raise("Idle", 0, 30)
	table.Apply(queues)
	idle := queues.Lookup("Idle", 0)
	require.Equal(t, [2]int64{4, 30}, [2]int64{ends.Assigned(short), ends.Assigned(idle)})

	require.NoError(t, short.Append(4, unit))
	require.NoError(t, idle.Append(30, unit))
	table.Forget(queues)
	require.Equal(t, map[names.Queue]int64{{Topic: "Short"}: 4}, table.All())
}
