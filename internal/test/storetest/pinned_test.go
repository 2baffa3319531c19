package storetest

import (
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// fillSegmentsOf returns the physical offsets of messages that fill several files of each kind.
func fillSegmentsOf(t *testing.T, s *rocketstore.Store) (offsets []int64) {
	t.Helper()
	for i := range 100 {
		res, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 300), "tag", strconv.Itoa(i)))
		require.NoError(t, err)
		offsets = append(offsets, res.PhysicalOffset)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	return offsets
}

func TestHeldRecordsStopNeitherTruncateNorRetention(t *testing.T) {
	onWindowsRules(t, func(t *testing.T, fsys mappedfile.FS) {
		s := open(t, "", heldOn(fsys))
		offsets := fillSegmentsOf(t, s)
		res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Max: 100})
		require.NoError(t, err)
		defer res.Release()
		next, stop := iter.Pull2((*assembly.Store)(s).Records(offsets[70]))
		defer stop()
		_, err, _ = next()
		require.NoError(t, err)

		require.NoError(t, s.ReadRaw(offsets[50], 100, func([]byte) error { return s.Truncate(t.Context(), offsets[50]) }))
		require.NoError(t, putInto(t, s, "T"))
		_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)

		_, err = fsys.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDONLY, 0)
		require.ErrorIs(t, err, fs.ErrNotExist)
		require.Len(t, res.Records, 100)
		for _, r := range res.Records {
			require.Equal(t, strings.Repeat("x", 300), string(r.Body))
		}
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestRetentionFinishesOnceAnotherProgramClosesAFile(t *testing.T) {
	dirs := []string{"commitlog", "consumequeue/T/0", "index"}
	for held := range dirs {
		synctest.Test(t, func(t *testing.T) {
			fsys := likeWindows()
			s := open(t, "", heldOn(fsys))
			fillSegmentsOf(t, s)
			var oldest []string
			for _, dir := range dirs {
				entries, err := fsys.ReadDir(dir)
				require.NoError(t, err)
				oldest = append(oldest, path.Join(dir, entries[0].Name()))
			}
			f, err := fsys.OpenFile(oldest[held], os.O_RDONLY, 0)
			require.NoError(t, err)
			_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
			require.ErrorIs(t, err, inuse.Err)
			fillSegmentsOf(t, s)

			require.NoError(t, f.Close())
			time.Sleep(2 * time.Minute)
			_, err = fsys.OpenFile(oldest[held], os.O_RDONLY, 0)
			require.ErrorIs(t, err, fs.ErrNotExist, oldest[held])
			require.NoError(t, s.Close(t.Context()))
		})
	}
}

func TestTruncateAndRoundsWaitForTheFilesOfASnapshot(t *testing.T) {
	for _, folder := range []string{"commitlog/", "compaction/compactionLog/"} {
		to := filepath.Join(golden.TempDir(t), "snapshot")
		synctest.Test(t, func(t *testing.T) {
			fsys := &slowCloseFS{FS: likeWindows(), folder: folder}
			s := open(t, "", heldOn(fsys))
			require.NoError(t, s.SetCompacted("T"))
			fillSegmentsOf(t, s)
			offsets := fillSegmentsOf(t, s)
			require.NoError(t, s.Checkpoint(t.Context()))
			fsys.slow.Store(true)
			done := make(chan error, 1)
			go func() { done <- s.Snapshot(t.Context(), to) }()
			synctest.Wait()
			require.Empty(t, done)
			fsys.slow.Store(false)

			require.NoError(t, s.Compact(t.Context(), "T"))
			require.NoError(t, s.Truncate(t.Context(), offsets[50]))
			if err := <-done; err != nil {
				require.ErrorIs(t, err, rocketstore.ErrTruncated)
			}
			require.NoError(t, s.Close(t.Context()))
		})
	}
}

// slowCloseFS keeps the files that are read in a folder open for one more second.
type slowCloseFS struct {
	mappedfile.FS
	folder string
	slow   atomic.Bool
}

func (s *slowCloseFS) PinsOpenFiles() bool { return true }

func (s *slowCloseFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	f, err := s.FS.OpenFile(name, flag, perm)
	if err == nil && flag == os.O_RDONLY && s.slow.Load() && strings.HasPrefix(name, s.folder) {
		f = slowCloseFile{f}
	}
	return f, err
}

type slowCloseFile struct{ mappedfile.File }

func (f slowCloseFile) Close() error {
	time.Sleep(time.Second)
	return f.File.Close()
}

func TestTruncateWorksOnMappedFilesThatASnapshotShares(t *testing.T) {
	s := open(t, golden.TempDir(t), heldOn(nil))
	offsets := fillSegmentsOf(t, s)
	require.NoError(t, s.Snapshot(t.Context(), filepath.Join(golden.TempDir(t), "snapshot")))
	require.NoError(t, s.Truncate(t.Context(), offsets[30]))
	fillSegmentsOf(t, s)
	require.NoError(t, s.Close(t.Context()))
}
