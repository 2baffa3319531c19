package index_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestAYoungIndexTakesOnlyThePagesOfItsKeys(t *testing.T) {
	const slots, few, many = 400_000, 20, 400
	disk := memfs.New()
	key := func(i int) string { return strconv.FormatInt(int64(i)*1_000_000_007, 36) }
	life := func(from, to int) {
		x, err := index.Open(disk, "index", &index.Options{Slots: slots, Entries: 1000})
		require.NoError(t, err)
		for i := from; i < to; i++ {
			require.NoError(t, x.Put(index.Keys{Topic: []byte("T"), Keys: []byte(key(i)), PhysicalOffset: int64(i) * 100, StoreTimestamp: 1000}))
		}
		for i := range to {
			var found []int64
			for hit, err := range x.Query("T", key(i), 0, 2000) {
				require.NoError(t, err)
				found = append(found, hit.PhysicalOffset)
			}
			require.Equal(t, []int64{int64(i) * 100}, found)
		}
		require.NoError(t, x.Close())
		require.Empty(t, disk.Unreserved())
	}
	life(0, few/2)
	life(few/2, few)
	require.LessOrEqual(t, disk.Used(), int64(few+3)*mappedfile.PageSize)
	life(few, many)
	require.Greater(t, disk.Used(), int64(slots*index.SlotSize))
}
