package bench

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// runSteps runs the first case that a pattern chooses in the folder of the options.
func runSteps(t *testing.T, o *Options, pattern string, steps int64) Result {
	cases, err := Select(o, pattern)
	require.NoError(t, err)
	run, err := cases[0].Open(t.Context(), o.Dirs[0])
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	require.NoError(t, err)
	res, err := run.Drive(func(begun int64) bool { return begun < steps })
	require.NoError(t, errors.Join(err, run.Close()))
	return res
}

// contents returns the files that match a glob, one after the other.
func contents(t *testing.T, dir, glob string) (written []byte) {
	names, err := fs.Glob(os.DirFS(dir), glob)
	require.NoError(t, err)
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		written = append(written, b...)
	}
	return written
}

func TestNoCaseWritesTheSameBytesTwice(t *testing.T) {
	for pattern, glob := range map[string]string{
		"how=append": "device", "op=syncwrite": "direct", "how=aio/op=write": "direct", "sync": "segments/0*", "append": "*/0*", "put": "commitlog/0*",
	} {
		t.Run(pattern, func(t *testing.T) {
			o := small(t)
			if pattern == "put" {
				o = small(t, "queues=1")
			}
			runSteps(t, o, pattern, 10)
			written := contents(t, o.Dirs[0], glob)
			written = bytes.TrimRight(written, "\x00")
			require.Greater(t, len(written), 10_000)
			for at := 300; at < 1000; at += 200 { // pieces of the first write, after a record's header
				require.Equal(t, 1, bytes.Count(written, written[at:at+32]))
			}
		})
	}
}

func TestPutsTakeTheUsersNumbersAndCountTheirSyncs(t *testing.T) {
	o := small(t, "body=777", "queues=3", "keys=2", "segment-size=2MiB", "write=staged", "prealloc=off")
	res := runSteps(t, o, "put", 21)
	require.InDelta(t, 21, res.Syncs, 2)
	require.Len(t, contents(t, o.Dirs[0], "commitlog/*00000000"), 2<<20)
	s, err := rocketstore.Open(o.Dirs[0], nil)
	require.NoError(t, err)
	got, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "t1", QueueID: 2, Offset: 1})
	require.NoError(t, err)
	require.Len(t, got.Records, 7)
	require.Len(t, got.Records[0].Body, 777)
	got.Release()
	require.NoError(t, s.Abandon())

	cases, err := Select(o, "put")
	require.NoError(t, err)
	require.InDelta(t, 2, cases[0].setup.ownTraffic().Topics[0].Keys, 0)
	require.Equal(t, mappedfile.Staged, cases[0].setup.options().Write)
	require.True(t, cases[0].setup.options().Sparse)
}

func TestStoreCasesUseTheWorkload(t *testing.T) {
	for _, pattern := range []string{"put", "get"} {
		o := small(t)
		o.Workload = &workload.Profile{Burst: 1, Topics: []workload.Topic{
			{Name: "rare", Share: 0.00001, Queues: 2, Bodies: []workload.Size{{Bytes: 777, Share: 1}}},
			{Name: "mine", Share: 100, Queues: 3, Bodies: []workload.Size{{Bytes: 777, Share: 1}}},
		}}
		require.InDelta(t, 777, runSteps(t, o, pattern, 100).Bytes, 1)
		require.DirExists(t, filepath.Join(o.Dirs[0], "consumequeue", "mine", "2"))
	}
}

// Other tests write to the disk too, so the count lies between the bytes of the case and those of the disk around it.
func TestTheBytesWrittenAreThoseThatTheKernelCounts(t *testing.T) {
	o := small(t, "body=64KiB", "sync=interval", "queues=1", "segment-size=8MiB")
	o.Dirs[0] = t.TempDir()
	device := filepath.Base(HostOf(o.Dirs[0]).Device)
	sectors := func() int64 {
		text, _ := os.ReadFile("/proc/diskstats")
		_, counts, ok := strings.Cut(string(text), " "+device+" ")
		if !ok {
			t.Skip("the kernel does not count the writes to this disk")
		}
		n, err := strconv.ParseInt(strings.Fields(counts)[6], 10, 64)
		require.NoError(t, err)
		return n
	}
	before := sectors()
	res := runSteps(t, o, "put", 50)
	require.LessOrEqual(t, res.Written, 512*(sectors()-before))
	require.Greater(t, writtenOf(res), 0.9)
	require.Positive(t, res.CPU)
}

func TestSparseBlocksAreWrittenOnlyOnce(t *testing.T) {
	for _, how := range []string{"pwrite", "mapped"} {
		o := small(t, "write="+how, "prealloc=off", "body=200000", "writers=2")
		require.EqualValues(t, 6, runSteps(t, o, "how=append", 3).Ops)
		require.InDelta(t, 400_000, len(bytes.TrimRight(contents(t, o.Dirs[0], "device"), "\x00")), 300, "the third write has a new file")
	}
}

func TestALongRunDeletesOldSegments(t *testing.T) {
	longtest.Only(t)
	for pattern, value := range map[string]string{"append": "body=64KiB", "sync": "pages=15"} {
		o := small(t, value)
		o.long = true
		runSteps(t, o, pattern, 200)
		written := contents(t, o.Dirs[0], "*/0*")
		require.NotEmpty(t, written)
		require.LessOrEqual(t, len(written), (keptSegments+2)<<20, pattern)
	}
}

func TestEachCaseHasItsOwnNameAndAnOption(t *testing.T) {
	cases, err := Select(&Options{})
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, c := range cases {
		require.False(t, seen[c.Name], c.Name)
		seen[c.Name] = true
		require.Regexp(t, `^[a-z]+(/[a-z-]+=[a-z0-9.]+)+$`, c.Name)
		if !strings.HasPrefix(c.Option, "none") && c.Option != "GetRequest.Trust" {
			require.True(t, reflect.ValueOf(rocketstore.Options{}).FieldByName(c.Option).IsValid(), c.Option)
		}
	}
	require.Len(t, slices.CompactFunc(cases, func(a, b Case) bool { return a.family == b.family }), len(families()))
}

func TestEachCaseRunsWithEachValue(t *testing.T) {
	longtest.Only(t)
	for _, values := range [][]string{{}, {"body=8KiB", "writers=3", "queues=2", "keys=2", "sync=group", "write=staged", "prealloc=off", "pages=3", "iodepth=2"}} {
		rep, err := (&Runner{Each: time.Microsecond}).Measure(t.Context(), small(t, values...))
		require.NoError(t, err)
		for _, r := range rep.Results {
			require.True(t, r.Ops > 0 || r.Refused != "" && r.Group() != "store", r.Name)
		}
	}
}

func TestPatternsAndListsChooseVariants(t *testing.T) {
	for want, words := range map[string][]string{
		"store/op=put/sync=group/body=1024/writers=1 Sync":                                                                {"put"},
		"store/op=put/sync=interval/body=1024/writers=16 Sync":                                                            {"put/sync=interval/.*=16"},
		"device/how=aio/op=read/size=4096/iodepth=2 none (bare disk)":                                                     {"aio/op=read", "iodepth=2", "body=4KiB"},
		"sync/write=pwrite/pages=1/segment-size=1MiB SegmentSize,sync/write=pwrite/pages=1/segment-size=1GiB SegmentSize": {"sync", "segment-size=1MiB,1GiB"},
	} {
		cases, err := Select(small(t, words[1:]...), words[0])
		require.NoError(t, err)
		var got []string
		for _, c := range cases {
			got = append(got, c.Name+" "+c.Option)
		}
		require.Equal(t, want, strings.Join(got, ","))
	}
	for want, words := range map[string][]string{
		"`putt` matches no case: give one of put, transaction": {"putt"},
		"`` matches no case":              {""},
		"`(` is not a regular expression": {"("},
		"no chosen case takes --queues":   {"read", "queues=2"},
		"raise the segment size":          {"put", "body=1MiB"},
		"more than 256 variants":          {"put", "writers=1" + strings.Repeat(",1", 256)},
	} {
		_, err := Select(small(t, words[1:]...), words[0])
		require.ErrorContains(t, err, want)
	}
}
