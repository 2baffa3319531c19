package bench

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// runSteps runs the one case that matches a pattern, and returns its figures and the contents of the files that match a glob.
func runSteps(t *testing.T, o *Options, pattern string, steps int64, glob string) (res Result, written []byte) {
	cases, err := Select(o, pattern)
	require.NoError(t, err)
	require.Len(t, cases, 1)
	dir := golden.TempDir(t)
	run, err := cases[0].Open(t.Context(), dir)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	require.NoError(t, err)
	res, err = cases[0].Drive(run, func(begun int64) bool { return begun < steps })
	require.NoError(t, errors.Join(err, run.Close()))
	names, err := fs.Glob(os.DirFS(dir), glob)
	require.NoError(t, err)
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		written = append(written, b...)
	}
	return res, written
}

func TestNoCaseWritesTheSameBytesTwice(t *testing.T) {
	for pattern, glob := range map[string]string{
		"how=pwrite/blocks=reserved/size=1024":          "device",
		"how=mmap/blocks=reserved/size=1024":            "device",
		"op=syncwrite/size=4096":                        "direct",
		"how=aio/op=write":                              "direct",
		"sync/write=pwrite/pages=1$":                    "segments/0*",
		"append/write=pwrite/sync=group/.*writers=1$":   "*/0*",
		"store/op=put/sync=group/body=1024/.*writers=4": "commitlog/0*",
	} {
		t.Run(pattern, func(t *testing.T) {
			_, written := runSteps(t, &Options{SegmentSize: 1 << 20}, pattern, 10, glob)
			written = bytes.TrimRight(written, "\x00")
			require.Greater(t, len(written), 10_000)
			for at := 300; at < 1000; at += 200 { // pieces of the first write, after a record's header
				require.Equal(t, 1, bytes.Count(written, written[at:at+32]))
			}
		})
	}
}

func TestPutsIntoTheStoreCountTheirSyncs(t *testing.T) {
	res, _ := runSteps(t, &Options{SegmentSize: 1 << 20}, "store/op=put/sync=group/body=1024/writers=1$", 20, "none")
	require.True(t, res.SyncsCounted)
	require.InDelta(t, 1, res.Syncs, 0.1)
}

func TestReservedBlocksAreWrittenOnlyOnce(t *testing.T) {
	for _, how := range []string{"pwrite", "mmap"} {
		_, written := runSteps(t, &Options{SegmentSize: 128 << 10}, "how="+how+"/blocks=reserved/size=65536", 3, "device")
		require.Len(t, written, 128<<10)
		require.InDelta(t, 64<<10, len(bytes.TrimRight(written, "\x00")), 8, "the third write has a new file")
	}
}

func TestALongRunDeletesOldSegments(t *testing.T) {
	longtest.Only(t)
	o := &Options{SegmentSize: 64 << 10, Pages: []int{3}, long: true}
	for _, pattern := range []string{"append/write=mapped/sync=none", "sync/write=pwrite"} {
		_, written := runSteps(t, o, pattern, 2000, "*/0*")
		require.NotEmpty(t, written)
		require.LessOrEqual(t, int64(len(written)), 14*o.SegmentSize, pattern)
	}
}

func TestPatternsChooseCases(t *testing.T) {
	cases, err := Select(&Options{Quick: true, Depths: []int{2, 8, 2}}, "codec/op=encode", "aio/op=randread", "randread.*=8")
	require.NoError(t, err)
	want := []string{"device/how=aio/op=randread/size=4096/iodepth=2", "device/how=aio/op=randread/size=4096/iodepth=8", "codec/op=encode"}
	require.True(t, slices.EqualFunc(cases, want, func(c Case, name string) bool { return c.Name == name }), cases)
	for pattern, want := range map[string]string{
		"rnadread": "`rnadread` matches no case", "": "matches no case", "writers=64": "only cases of --wide", "(": "`(` is not a regular expression",
	} {
		_, err := Select(&Options{}, "device", pattern)
		require.ErrorContains(t, err, want)
	}
}
