package storetest

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// syncedFiles has a pattern for each kind of file that a store syncs in place.
var syncedFiles = []string{"commitlog/*", "consumequeue/*/*/*", "index/*", "transaction/statetable/*", "transaction/redolog/*/*/*", "checkpoint"}

// failSyncs makes the syncs of some files fail with err, or work again if err is nil.
func failSyncs(disk *crashfs.FS, files string, err error) {
	disk.Fail(crashfs.OpSync, files, err)
	disk.Fail(crashfs.OpSyncRange, files, err)
}

// fileByFile hides that a file layer can sync everything at once.
type fileByFile struct{ mappedfile.FS }

// roomyOptions returns options whose files have many pages, so that later writes do not touch the lost ones.
func roomyOptions(fsys mappedfile.FS) *rocketstore.Options {
	o := cuttableOptions(fsys, "3.1")
	o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = 1<<20, 40_000, 3000, 4000
	o.StateSegmentSize, o.RedoSegmentSize, o.Now = 24_000, 40_000, nil
	return o
}

// requireDurable closes a store and checks that a power cut then changes no byte of it.
func requireDurable(t *testing.T, s cuttable, disk *crashfs.FS) {
	t.Helper()
	want := s.content()
	require.NoError(t, s.Close(t.Context()))
	for image := range disk.Images(2) {
		require.Equal(t, "new:", image.Text, "these pages are only in the cache")
	}
	s = cuttable{open(t, "", roomyOptions(disk.Image(0))), t}
	require.Empty(t, s.Report().Warnings)
	require.Equal(t, want, s.content())
}

// The pages of a failed sync stay readable, but no later sync writes them.
func TestOpeningAfterAFailedSyncMakesItsPagesDurable(t *testing.T) {
	for _, files := range syncedFiles {
		for _, stop := range []string{"Close", "Abandon"} {
			t.Run(fmt.Sprint(strings.Trim(files, "/*"), "/", stop), func(t *testing.T) {
				if stop != "Abandon" {
					longtest.Only(t)
				}
				disk := crashfs.New(memfs.New())
				s := cuttable{open(t, "", roomyOptions(disk)), t}
				s.work("a", 10)
				require.NoError(t, s.Close(t.Context()))
				s = cuttable{open(t, "", roomyOptions(disk)), t} // new files are open under a temporary name
				s.work("b", 10)
				s.content()
				require.NoError(t, s.Checkpoint(t.Context()))
				failSyncs(disk, files, syscall.EIO)
				s.putUntilRefused(600)
				require.ErrorIs(t, s.Checkpoint(t.Context()), syscall.EIO)
				if stop == "Close" {
					require.ErrorIs(t, s.Close(t.Context()), syscall.EIO)
				}
				require.NoError(t, s.Abandon())
				failSyncs(disk, files, nil)

				requireDurable(t, cuttable{open(t, "", roomyOptions(disk)), t}, disk)
			})
		}
	}
}

// putUntilRefused puts up to n plain and n prepared messages, and waits for their dispatch.
func (s cuttable) putUntilRefused(n int) {
	for i := range n {
		m := msg("T", 0, "body", "tag", fmt.Sprint("k key", i))
		if _, err := s.Put(s.t.Context(), m); err != nil {
			return
		}
		if _, err := s.Put(s.t.Context(), with(with(m, "TRAN_MSG", "true"), "PGROUP", "P")); err != nil {
			return
		}
	}
	require.NoError(s.t, s.WaitDispatched(s.t.Context(), s.end()))
}

// The first opening rebuilds files that the checkpoint covers, and cannot sync them. To the second they look complete.
func TestOpeningAfterAFailedRecoveryMakesItsPagesDurable(t *testing.T) {
	for _, dir := range []string{"consumequeue/T/0", "transaction/redolog/TRANSACTION_REDOLOG_TOPIC_XXXX/0", "index"} {
		disk := crashfs.New(memfs.New())
		s := cuttable{open(t, "", roomyOptions(disk)), t}
		s.putUntilRefused(600)
		require.NoError(t, s.Close(t.Context()))
		entries, err := disk.ReadDir(dir)
		require.NoError(t, err)
		name := dir + "/" + entries[0].Name()
		f, err := disk.OpenFile(name, os.O_RDWR, 0)
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		_, err = f.WriteAt(make([]byte, size), 0)
		require.NoError(t, err)
		require.NoError(t, f.Sync())

		o := roomyOptions(fileByFile{disk})
		o.Recovery.Progress = func(phase string, _, _ int64) {
			if phase == "replay" {
				failSyncs(disk, dir+"/*", syscall.EIO)
			}
		}
		_, err = rocketstore.Open("", o)
		require.ErrorIs(t, err, syscall.EIO, dir)
		failSyncs(disk, dir+"/*", nil)

		requireDurable(t, cuttable{open(t, "", roomyOptions(disk)), t}, disk)
	}
}

// Linux reports the failed write of each file once, even to another process.
func TestOneOpeningIsEnoughAfterFailedWrites(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := cuttable{open(t, "", roomyOptions(disk)), t}
	s.putUntilRefused(50)
	require.NoError(t, s.Abandon())
	var unreported sync.Map
	for _, dir := range []string{"commitlog", "consumequeue/T/0", "index"} {
		entries, err := disk.ReadDir(dir)
		require.NoError(t, err)
		unreported.Store(dir+"/"+entries[0].Name(), true)
	}
	o := roomyOptions(fileByFile{faultfs.On(disk, faultfs.Sync, func(c faultfs.Call) error {
		if _, failed := unreported.LoadAndDelete(c.Name); failed {
			return &os.PathError{Op: "sync", Path: c.Name, Err: syscall.EIO}
		}
		return c.Do()
	})})
	s = cuttable{open(t, "", o), t}
	s.putUntilRefused(1)
	require.Len(t, bodies(t, s.Store, "T", 0), 51)
	requireDurable(t, s, disk)
}
