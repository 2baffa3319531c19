package consumequeue_test

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// manyQueues is enough for a table to sync its queues together.
const manyQueues = 260

func tableWithOneMapping(t *testing.T, fsys mappedfile.FS) *consumequeue.Table {
	t.Helper()
	return openTable(t, fsys, &consumequeue.Options{SegmentSize: small, Budget: mappedfile.NewBudget(1)})
}

func appendToEach(t *testing.T, table *consumequeue.Table, queues int32, from, to int64) {
	t.Helper()
	for id := range queues {
		appendRange(t, ensure(t, table, "T", id), from, to)
	}
}

func requireSurvivesPowerCut(t *testing.T, disk *crashfs.FS, queues int32, end int64) {
	t.Helper()
	for seed := range uint64(4) {
		table := openTable(t, disk.Image(seed), nil)
		for id := range queues {
			requireUnits(t, ensure(t, table, "T", id), 0, end)
		}
	}
}

func TestManyQueuesShareOneSync(t *testing.T) {
	disk := crashfs.New(memfs.New())
	table := tableWithOneMapping(t, disk)
	for at := range int64(2) { // new files, then existing ones
		appendToEach(t, table, manyQueues, at, at+1)
		before := disk.Steps()
		require.NoError(t, table.Sync(0))
		require.NoError(t, table.Sync(0))
		require.Equal(t, before+1, disk.Steps())
		requireSurvivesPowerCut(t, disk, manyQueues, at+1)
	}
}

// busyDisk runs a function just before a sync of the device returns.
type busyDisk struct {
	*crashfs.FS
	meanwhile func()
}

func (d *busyDisk) SyncDevice() error {
	defer d.meanwhile()
	return d.FS.SyncDevice()
}

func TestUnitsAppendedDuringASharedSyncAreSyncedNextTime(t *testing.T) {
	const end = small/consumequeue.UnitSize + 1 // in a new file
	disk := &busyDisk{FS: crashfs.New(memfs.New())}
	table := tableWithOneMapping(t, disk)
	disk.meanwhile = func() { appendToEach(t, table, 10, 1, end) }
	appendToEach(t, table, manyQueues, 0, 1)
	require.NoError(t, table.Sync(0))
	require.NoError(t, table.Sync(0))
	requireSurvivesPowerCut(t, disk.FS, 10, end)
}

func TestAFailedSharedSyncFallsBackToEachQueue(t *testing.T) {
	disk := crashfs.New(memfs.New())
	table := tableWithOneMapping(t, disk)
	appendToEach(t, table, manyQueues, 0, 1)
	disk.Fail(crashfs.OpSyncAll, "", syscall.EIO)
	disk.Fail(crashfs.OpSync, root+"/T/259/*", syscall.EIO)
	require.ErrorContains(t, table.Sync(0), "T/259")
	requireSurvivesPowerCut(t, disk, manyQueues-1, 1)

	disk.Fail(crashfs.OpSyncAll, "", nil)
	appendToEach(t, table, manyQueues-1, 1, 2)
	require.ErrorIs(t, table.Sync(0), syscall.EIO, "a later shared sync must not hide the failure")
}

func TestAppendsAndGetsBeyondTheBudgetMapNothing(t *testing.T) {
	disk := crashfs.New(memfs.New())
	table := tableWithOneMapping(t, disk)
	appendToEach(t, table, 10, 0, 1)
	require.NoError(t, table.Sync(0))
	disk.Fail(crashfs.OpMap, "", syscall.EIO)
	appendToEach(t, table, 10, 1, 2)
	for q := range table.All() {
		requireUnits(t, q, 0, 2)
	}
	disk.Fail(crashfs.OpMap, "", nil)
	require.NoError(t, table.Sync(0))
	requireSurvivesPowerCut(t, disk, 10, 2)
}

func TestAppendsBeyondTheBudgetReachARealFile(t *testing.T) {
	dir := t.TempDir()
	fsys, err := mappedfile.OpenDir(dir, nil)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	table := tableWithOneMapping(t, fsys)
	appendToEach(t, table, 3, 0, 1)
	appendToEach(t, table, 3, 1, 2)
	for q := range table.All() {
		requireUnits(t, q, 0, 2)
	}
	require.NoError(t, os.Truncate(filepath.Join(dir, segmentName(0)), 0))
	require.Error(t, table.Lookup("T", 0).Append(2, nth(2)), "the file was cut")
}
