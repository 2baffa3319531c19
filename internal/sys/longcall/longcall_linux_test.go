package longcall_test

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/internal/sys/longcall"
)

func fileWith(t *testing.T, content string) *os.File {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	_, err = f.WriteString(content)
	require.NoError(t, err)
	return f
}

// The call cannot end before the pipe is read, and only one goroutine may run.
func TestOthersRunAndCollectGarbageDuringACall(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	content := strings.Repeat("0123456789", 100_000)
	from := fileWith(t, content)
	r, w, err := os.Pipe()
	require.NoError(t, err)
	done := make(chan error)
	go func() {
		var err error
		for off, sent := 3, 0; off < len(content) && err == nil; off += sent {
			sent, err = longcall.Sendfile(int(w.Fd()), int(from.Fd()), int64(off), len(content)-off)
		}
		_ = w.Close() // the reader notices a failure
		done <- err
	}()
	runtime.Gosched()
	runtime.GC()
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	require.NoError(t, <-done)
	require.Equal(t, content[3:], string(got))
	require.NoError(t, r.Close())
}

func TestCallsReportTheKernelsErrorAndAllocateNothing(t *testing.T) {
	f := fileWith(t, strings.Repeat("x", 2*os.Getpagesize()))
	b, err := unix.Mmap(int(f.Fd()), 0, 2*os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	require.NoError(t, err)
	defer func() { require.NoError(t, unix.Munmap(b)) }()
	require.ErrorIs(t, longcall.Msync(b[1:], unix.MS_SYNC), unix.EINVAL)
	require.ErrorIs(t, longcall.Madvise(b[1:], unix.MADV_DONTNEED), unix.EINVAL)
	_, err = longcall.Sendfile(-1, int(f.Fd()), 0, 1)
	require.ErrorIs(t, err, unix.EBADF)
	require.Zero(t, testing.AllocsPerRun(10, func() {
		require.NoError(t, longcall.Msync(b, unix.MS_SYNC))
		require.NoError(t, longcall.Madvise(b, unix.MADV_DONTNEED))
	}))
}
