package bench

import (
	"context"
	"errors"
	"math"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestSyncsTooFastToBeRealGetAWarning(t *testing.T) {
	const us = time.Microsecond
	for _, tt := range []struct {
		host       Host
		sync, read time.Duration
		want       string
	}{
		{Host{UnsafeMount: unsafeOption("rw,barrier=1,upperdir=/volatile")}, 40 * us, 90 * us, ""},
		{Host{}, 8000 * us, 8000 * us, ""},
		{Host{}, 0, 0, ""},
		{Host{}, 3 * us, 90 * us, "takes 3µs"},
		{Host{}, 200 * us, 8000 * us, "a random read takes 8ms"},
		{Host{FileSystem: "tmpfs"}, 90 * us, 0, "tmpfs keeps its files in memory"},
		{Host{UnsafeMount: unsafeOption("rw,nobarrier")}, 90 * us, 0, "with nobarrier"},
		{Host{UnsafeMount: unsafeOption("rw,fsync=volatile,uuid=on")}, 90 * us, 0, "with fsync=volatile"},
	} {
		got := strings.Join(DeviceWarnings([]Result{
			{Name: "append/write=mapped/sync=interval", P50: us},
			{Name: "sync/write=pwrite/pages=1", P50: tt.sync, Syncs: 1},
			{Name: "device/how=direct/op=randread/size=4096", P50: tt.read},
		}, tt.host), "\n")
		require.Contains(t, got, tt.want)
		require.Equal(t, tt.want == "", got == "", got)
	}
}

func TestMissingDirectIOIsRefusedByName(t *testing.T) {
	for cause, refused := range map[error]bool{syscall.EINVAL: true, errors.ErrUnsupported: true, syscall.EIO: false} {
		open := onFiles(func(_ context.Context, s *setup) (*Run, error) {
			return openDirectCase(s, directLoad{op: "read", block: 4096}, func(string) (*os.File, error) { return nil, cause })
		})
		c := Case{Name: "device/how=direct", Dir: golden.TempDir(t), family: &family{open: open}, setup: setup{segment: 4096}}
		rep, err := compareCases(t.Context(), &Runner{}, math.MaxInt64, c)
		if !refused {
			require.ErrorIs(t, err, cause)
			continue
		}
		require.ErrorContains(t, err, "none of the chosen cases can run here: O_DIRECT")
		require.Contains(t, DeviceWarnings(rep.Results, Host{Dir: "/mnt"})[0], "device/how=direct was not measured in /mnt: O_DIRECT")
	}
}

// slowFile takes 100 ms to sync each write.
type slowFile struct {
	mappedfile.File
	dirty time.Duration
}

func (f *slowFile) WriteAt(b []byte, _ int64) (int, error) {
	f.dirty += 100 * time.Millisecond
	return len(b), nil
}

func (f *slowFile) Sync() error {
	time.Sleep(f.dirty)
	f.dirty = 0
	return nil
}

func TestASlowDiskGetsAShorterFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for all, want := range map[bool]int64{false: 4 << 20, true: 64 << 20} {
			size, err := fillFile(&slowFile{}, workload.NewNoise(1, fillPiece, 1).Next, &setup{segment: 64 << 20, quick: !all})
			require.NoError(t, err)
			require.Equal(t, want, size)
		}
	})
}

func TestQueuesThatTakeTooLongAreLeftOutWithANote(t *testing.T) {
	s, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 20, QueueSegmentSize: 200, NoIndex: true})
	require.NoError(t, err)
	p := workload.Default()
	p.Topics[0].Queues = 100
	remark, err := createQueues(t.Context(), s, p, func() bool { return false })
	require.NoError(t, errors.Join(err, s.Abandon()))
	require.Contains(t, remark, "64 of 100 queues")
	require.Equal(t, 64, p.Topics[0].Queues)
}
