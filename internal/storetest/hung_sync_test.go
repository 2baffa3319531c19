package storetest

import (
	"io/fs"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// hangingDisk blocks the syncs of files from when hangs is set until back is closed.
type hangingDisk struct {
	mappedfile.FS
	hangs atomic.Bool
	back  chan struct{}
}

func (d *hangingDisk) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	return hangingFile{f, d}, err
}

type hangingFile struct {
	mappedfile.File
	disk *hangingDisk
}

func (f hangingFile) Sync() error {
	if f.disk.hangs.Load() {
		<-f.disk.back
	}
	return f.File.Sync()
}

func TestReadersDoNotWaitForTheSyncOfALoneWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, o := &hangingDisk{FS: memfs.New(), back: make(chan struct{})}, small()
		var queued atomic.Int32
		o.FS, o.Sync, o.Queued = disk, rocketstore.SyncGroup, func(rocketstore.QueuedUnit) { queued.Add(1) }
		s := open(t, "", o)
		results := make(chan error, 3)
		for i := range cap(results) {
			require.EqualValues(t, i, queued.Load(), "dispatched without a reader")
			disk.hangs.Store(i == 2)
			go func() {
				_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "key"))
				results <- err
			}()
			synctest.Wait()
		}
		found := make(chan int, 1)
		go func() {
			got, _ := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: 2}) // an error shows as missing records
			defer got.Release()
			found <- len(got.Records)
		}()
		synctest.Wait()
		answered, read := len(results), len(found)
		close(disk.back)
		require.Equal(t, []int{2, 1, 1}, []int{answered, read, <-found})
		for range cap(results) {
			require.NoError(t, <-results)
		}
		require.NoError(t, s.Close(t.Context()))
	})
}
