package consumequeue_test

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// longUnits is the length of the queue of longQueue. Its last file is half full.
const longUnits = 2500

// longQueue returns a queue with three files, opened after one sector at byte lost was zeroed.
func longQueue(t *testing.T, lost int64) (*consumequeue.Queue, *crashfs.FS) {
	t.Helper()
	const size, sector = 1000 * consumequeue.UnitSize, 512
	fsys, o := memfs.New(), &consumequeue.Options{SegmentSize: size}
	table := openTable(t, fsys, o)
	appendRange(t, ensure(t, table, "T", 0), 0, longUnits)
	require.NoError(t, table.Close())
	f, err := fsys.OpenFile(root+"/T/0/"+mappedfile.SegmentName(lost-lost%size), os.O_RDWR, 0)
	require.NoError(t, err)
	at := lost % size / sector * sector
	_, err = f.WriteAt(make([]byte, min(sector, size-at)), at)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	disk := crashfs.New(fsys)
	return openTable(t, disk, o).Lookup("T", 0), disk
}

func TestFindEndAfterSeesEverySectorThatWasNotDurable(t *testing.T) {
	const durable = 700
	for lost := int64(durable*consumequeue.UnitSize + 512); lost < (longUnits+50)*consumequeue.UnitSize; lost += 512 {
		q, _ := longQueue(t, lost)
		want, err := q.FindEnd(true)
		require.NoError(t, err)
		end, err := q.FindEndAfter(nth(durable).PhysicalOffset)
		require.NoError(t, err)
		require.Equal(t, want, end, "byte %d", lost)
		if lost < (longUnits-50)*consumequeue.UnitSize {
			require.False(t, q.EndsCleanlyAt(end), "byte %d", lost)
		}
	}
}

func TestFindEndAfterDoesNotReadDurableUnits(t *testing.T) {
	q, disk := longQueue(t, 0)
	disk.Fail(crashfs.OpMap, "", syscall.EIO)
	end, err := q.FindEndAfter(nth(1500).PhysicalOffset)
	require.NoError(t, err)
	require.EqualValues(t, longUnits, end)
	require.True(t, q.EndsCleanlyAt(end))
}
