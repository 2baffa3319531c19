package index_test

import (
	"io/fs"
	"strconv"
	"syscall"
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

func TestAYoungIndexAppliesItsProofOnceTheDiskHasRoom(t *testing.T) {
	shape, disk := index.Shape{Slots: 400_000, Entries: 1000}, memfs.New()
	x := open(t, disk, shape, nil)
	put(t, x, 100, start, "first")
	mark, err := x.Mark()
	require.NoError(t, err)
	put(t, x, 200, start, "second")
	require.NoError(t, x.Close())
	b := content(t, disk)[0]
	clear(b[index.HeaderSize:][:shape.Slots*index.SlotSize]) // a power cut has lost the slots
	require.NoError(t, disk.WriteFile("index/"+mark.File, b))

	full := true
	x = open(t, fullDisk{disk, &full}, shape, nil)
	proof, err := x.Prove(mark)
	require.NoError(t, err)
	require.NoError(t, x.TakeUp(proof))
	require.ErrorIs(t, x.Put(index.Keys{Topic: []byte("T"), Keys: []byte("third"), PhysicalOffset: 200}), syscall.ENOSPC)
	full = false
	put(t, x, 200, start, "third")
	require.EqualValues(t, 2, x.Files()[0].Header.Keys())
}

// fullDisk gives out no blocks while full is set.
type fullDisk struct {
	mappedfile.FS
	full *bool
}

func (d fullDisk) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	return fileOnFullDisk{f, d.full}, err
}

type fileOnFullDisk struct {
	mappedfile.File
	full *bool
}

func (f fileOnFullDisk) Allocate(pos, n int64) error {
	if *f.full {
		return syscall.ENOSPC
	}
	return f.File.Allocate(pos, n)
}
