package bench

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// aioRun opens a run whose request n moves 100 bytes of the value n at offset 100 n. Without O_DIRECT, any file system does.
func aioRun(t *testing.T, flag int, write bool) (run *Run, name string, buffers *[][]byte) {
	name, buffers = filepath.Join(golden.TempDir(t), "file"), new([][]byte)
	require.NoError(t, os.WriteFile(name, bytes.Repeat([]byte{255}, 1050), 0o600))
	f, err := os.OpenFile(name, flag, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	run, err = openAIO(f, write, 4, func(int) ([]byte, int64) {
		n := len(*buffers)
		*buffers = append(*buffers, bytes.Repeat([]byte{byte(n)}, 100))
		return (*buffers)[n], int64(100 * n)
	})
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err) // as under QEMU
	}
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, run.Close()) })
	return run, name, buffers
}

func TestAIOKeepsTheQueueFullAndCountsEveryRequest(t *testing.T) {
	run, name, sent := aioRun(t, os.O_RDWR, true)
	var inFlight []int
	done := func(time.Duration) { inFlight = append(inFlight, len(*sent)-len(inFlight)) }
	require.NoError(t, run.stream(func() bool { return len(*sent) < 10 }, done))
	require.Equal(t, []int{4, 4, 4, 4, 4, 4, 4, 3, 2, 1}, inFlight)
	require.NoError(t, run.Step(0))
	require.Len(t, *sent, 11)
	got, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, bytes.Join(*sent, nil), got)
}

func TestAIOReadsAndReportsAShortRead(t *testing.T) {
	run, _, read := aioRun(t, os.O_RDONLY, false)
	_, err := run.Drive(func(begun int64) bool { return begun < 11 })
	require.ErrorContains(t, err, "offset 1000: the device moved 50 of 100 bytes")
	require.Equal(t, bytes.Repeat([]byte{255}, 1000), bytes.Join((*read)[:10], nil))
}

func TestAIOReportsARefusedRequest(t *testing.T) {
	run, _, _ := aioRun(t, os.O_RDONLY, true)
	require.ErrorIs(t, run.Step(0), syscall.EBADF)
}
