package mappedfile_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// folderSyncs counts the calls of SyncDir.
type folderSyncs struct {
	mappedfile.FS
	count int
}

func (f *folderSyncs) SyncDir(name string) error {
	f.count++
	return f.FS.SyncDir(name)
}

func TestABusyQueueRollsWithoutWaitingForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 << 20
		fsys := &folderSyncs{FS: memfs.New()}
		q := open(t, fsys, "queue", mappedfile.Options{SegmentSize: size, Many: true, Budget: mappedfile.NewBudget(8)})
		for range 2 {
			put(t, q, strings.Repeat("x", size/2))
			synctest.Wait()
		}
		before := fsys.count
		require.Positive(t, before)
		put(t, q, "in the next segment")
		synctest.Wait()
		require.Equal(t, before, fsys.count)
		require.NoError(t, q.Close())
	})
}

func TestASyncInSeveralPiecesCoversEveryByte(t *testing.T) {
	const size = 34 << 20
	fsys := crashfs.New(memfs.New())
	q := open(t, fsys, "log", mappedfile.Options{SegmentSize: size})
	for _, n := range []int{5000, size - 5001} {
		put(t, q, strings.Repeat("x", n))
		require.NoError(t, q.Sync(0))
	}
	require.Equal(t, size-1, bytes.Count(readFile(t, fsys.Image(0), "log/"+seg(0)), []byte("x")))
}
