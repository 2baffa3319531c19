package mappedfile_test

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// fewFiles is a file layer with a limit on open files.
type fewFiles struct {
	mappedfile.FS
	open, most atomic.Int64
}

type countedFile struct {
	mappedfile.File
	open *atomic.Int64
}

func (f *countedFile) Close() error {
	f.open.Add(-1)
	return f.File.Close()
}

func (d *fewFiles) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if d.open.Load() >= d.most.Load() {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	d.open.Add(1)
	return &countedFile{f, &d.open}, nil
}

// When descriptors run out, the queue continues with fewer open files. A sync that fails for that reason is not final.
func TestAQueueContinuesWithFewerOpenFiles(t *testing.T) {
	fsys := &fewFiles{FS: memfs.New()}
	fsys.most.Store(20)
	q, err := mappedfile.Open(fsys, "q", &mappedfile.Options{SegmentSize: 4096, Budget: mappedfile.NewBudget(1000)})
	require.NoError(t, err)
	page := make([]byte, 4096)
	for i := range 100 {
		if i == 50 {
			fsys.most.Store(5)
		}
		page[0] = byte(i)
		_, err := q.Append(page)
		require.NoError(t, err)
	}
	require.LessOrEqual(t, fsys.open.Load(), int64(5))
	require.NoError(t, q.WriteAt([]byte{100}, 0))
	v, err := q.View(99*4096, 1)
	require.NoError(t, err)
	fsys.most.Store(0)
	require.ErrorIs(t, q.Sync(0), syscall.EMFILE)
	v.Release()
	fsys.most.Store(5)
	require.NoError(t, q.Sync(0))
	require.Equal(t, int64(100*4096), q.Flushed())
	for i := range int64(100) {
		v, err := q.View(i*4096, 1)
		require.NoError(t, err)
		want := byte(i)
		if i == 0 {
			want = 100 // overwritten
		}
		require.Equal(t, want, v.Bytes()[0])
		v.Release()
	}
	require.NoError(t, q.Close())
}
