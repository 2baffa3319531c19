package bench

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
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
			{Name: "append/write=mapped/sync=none", P50: us},
			{Name: "sync/write=pwrite/pages=1", P50: tt.sync, Syncs: 1},
			{Name: "device/how=direct/op=randread/size=4096", P50: tt.read},
		}, tt.host), "\n")
		require.Contains(t, got, tt.want)
		require.Equal(t, tt.want == "", got == "", got)
	}
}

func TestMissingDirectIOIsRefusedByName(t *testing.T) {
	for cause, refused := range map[error]bool{syscall.EINVAL: true, errors.ErrUnsupported: true, syscall.EIO: false} {
		c := Case{Name: "device/how=direct", open: onFiles(func(_ context.Context, dir folder) (*Run, error) {
			return openDirectCase(dir, directLoad{op: "read", block: 4096}, Options{}, func(string) (*os.File, error) { return nil, cause })
		})}
		res, err := c.measure(t.Context(), golden.TempDir(t), timing{})
		if !refused {
			require.ErrorIs(t, err, cause)
			continue
		}
		require.NoError(t, err)
		require.Contains(t, DeviceWarnings([]Result{res}, Host{})[0], "device/how=direct was not measured: O_DIRECT")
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
			size, err := fillFile(&slowFile{}, workload.NewNoise(1, fillPiece, 1).Next, &Options{SegmentSize: 64 << 20, Quick: !all})
			require.NoError(t, err)
			require.Equal(t, want, size)
		}
	})
}

func TestQueuesThatTakeTooLongAreLeftOutWithANote(t *testing.T) {
	s, p, err := openTraffic(golden.TempDir(t), &Options{SegmentSize: 1 << 20, Workload: workload.Default()}, rocketstore.Options{Sync: rocketstore.SyncInterval})
	require.NoError(t, err)
	remark, err := createQueues(t.Context(), s, p, func() bool { return false })
	require.NoError(t, errors.Join(err, s.Abandon()))
	require.Contains(t, DeviceWarnings([]Result{{Note: remark}}, Host{})[0], "1 of 64 queues")
	require.Equal(t, 1, p.Topics[0].Queues)
}

func TestStoreCasesUseTheWorkload(t *testing.T) {
	p := workload.Profile{Burst: 1, Topics: []workload.Topic{
		{Name: "rare", Share: 0.00001, Queues: 2, Bodies: []workload.Size{{Bytes: 777, Share: 1}}},
		{Name: "mine", Share: 100, Queues: 3, Bodies: []workload.Size{{Bytes: 777, Share: 1}}},
	}}
	cases := trafficCases(&Options{SegmentSize: 1 << 20, Workload: &p})
	require.Len(t, cases, 4)
	for _, c := range cases {
		dir := golden.TempDir(t)
		run, err := c.Open(t.Context(), dir)
		require.NoError(t, err)
		res, err := c.Drive(run, func(begun int64) bool {
			for start := time.Now(); begun == 0 && time.Since(start) == 0; { // a rate needs one tick of the clock, which is coarse on Windows
				time.Sleep(time.Millisecond)
			}
			return begun < 100
		})
		require.NoError(t, errors.Join(err, run.Close()))
		require.InDelta(t, 777, res.Bytes/res.Rate, 1.5)
		s, err := rocketstore.Open(dir, nil)
		require.NoError(t, err)
		got, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "mine", QueueID: 2, Offset: 1, Max: 1})
		require.NoError(t, err)
		require.Len(t, got.Records[0].Body, 777)
		got.Release()
		require.NoError(t, s.Abandon())
	}
}

func TestAdviceNamesTheCostOfWaitingAndKeepsTheDurability(t *testing.T) {
	of := func(loose, synced int64) Advice {
		r := Report{Results: []Result{
			{Name: "store/op=put/sync=interval/body=1024/writers=1", Ops: loose, Rate: float64(loose)},
			{Name: "store/op=put/sync=group/body=1024/writers=16", Ops: synced, Rate: float64(synced)},
		}}
		r.addTuning(&tune.Result{Judged: true, Policy: tune.Setting{Field: "Sync", Value: "rocketstore.SyncGroup"}})
		require.Len(t, r.Advice, 1)
		return r.Advice[0]
	}
	require.Contains(t, of(500_000, 90_000).Why, "SyncGroup took 90.0 k/s")
	require.Equal(t, "rocketstore.SyncGroup", of(500_000, 1000).Value, "never less durability")
	require.NotContains(t, of(4, 4).Why, "took", "too few puts")
}
