package consumequeue_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestAShelvedQueueGivesOutNoOffsetTwice(t *testing.T) {
	table, err := consumequeue.OpenTable(memfs.New(), "consumequeue", &consumequeue.Options{SegmentSize: 200})
	require.NoError(t, err)
	old, err := table.Ensure("T", 0)
	require.NoError(t, err)
	require.NoError(t, old.Append(6, consumequeue.Unit{PhysicalOffset: 100, Size: 100}))
	require.NoError(t, table.Sync(0))
	require.False(t, table.Shelve("T"), "it has a file")
	require.NoError(t, old.Retire())
	old.SetNext(8)
	require.False(t, table.Shelve("T"), "a put is on its way")
	old.SetNext(7)
	require.True(t, table.Shelve("T"))
	require.Empty(t, slices.Collect(table.All()))

	require.EqualValues(t, 7, old.NextOffset()) // a put that has found the queue before
	old.Advance(1)
	q := table.Lookup("T", 0)
	require.EqualValues(t, 8, q.NextOffset())
	require.False(t, table.IsShelved("T"))
	require.NoError(t, q.Append(7, consumequeue.Unit{PhysicalOffset: 200, Size: 100}))
	first, end := q.Bounds()
	require.Equal(t, []int64{7, 8}, []int64{first, end})
	require.NoError(t, table.Close())
}
