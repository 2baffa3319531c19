package raftdir

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// newSegmentFile returns an empty file on the real disk, and a function that appends to it and checks all its bytes.
func newSegmentFile(t *testing.T) (*walFile, func(size int)) {
	dir := t.TempDir()
	folder, err := mappedfile.OpenDir(dir, nil)
	require.NoError(t, err)
	disk := &walDisk{folder: folder}
	t.Cleanup(func() { require.NoError(t, disk.close()) })
	f, err := disk.Create(dir, "a.wal", 1<<20)
	require.NoError(t, err)
	random, want := rand.NewChaCha8([32]byte{}), []byte{}
	return f.(*walFile), func(size int) {
		b := make([]byte, size)
		_, _ = random.Read(b)
		n, err := f.WriteAt(b, int64(len(want)))
		require.NoError(t, err)
		require.Equal(t, size, n)
		require.NoError(t, f.Sync())
		want = append(want, b...)
		got, err := os.ReadFile(filepath.Join(dir, "a.wal")) // this caches the zeros that the next append replaces
		require.NoError(t, err)
		require.Equal(t, want, got[:len(want)])
		require.True(t, mappedfile.AllZero(got[len(want):]))
	}
}

func TestLargeAndSmallAppendsLeaveTheirBytesAndThenZeros(t *testing.T) {
	_, add := newSegmentFile(t)
	for _, size := range []int{leastDirect, leastDirect + 8, leastDirect + 4000, 16, leastDirect, 5000, 2*directChunk + 24, leastDirect, 8} {
		add(size)
	}
}

func TestAppendsUseTheCacheIfTheDiskRefusesDirectWrites(t *testing.T) {
	f, add := newSegmentFile(t)
	f.direct = &directWriter{file: failingFile{err: syscall.EINVAL}, buf: fileinfo.AlignedBuffer(directChunk)}
	add(leastDirect + 8)
	add(leastDirect)
}

func TestAFailedDirectWriteFailsTheAppend(t *testing.T) {
	f, _ := newSegmentFile(t)
	f.direct = &directWriter{file: failingFile{err: syscall.EIO}, buf: fileinfo.AlignedBuffer(directChunk)}
	_, err := f.WriteAt(make([]byte, leastDirect), 0)
	require.ErrorIs(t, err, syscall.EIO)
}

type failingFile struct {
	mappedfile.File
	err error
}

func (f failingFile) WriteAt([]byte, int64) (int, error) { return 0, f.err }
func (failingFile) Close() error                         { return nil }
