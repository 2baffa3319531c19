package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// markerOf returns the store's marker without its record of the last shutdown.
func markerOf(t *testing.T, dir string) ownfile.Marker {
	t.Helper()
	fsys := ostest.OpenDir(t, dir, &mappedfile.DirOptions{ReadOnly: true})
	marker, err := ownfile.LoadMarker(fsys)
	require.NoError(t, err)
	marker.Clean = nil
	return *marker
}

// If a store has no files of some kind, only its marker records their size.
func TestAStoreOfCustomSizesOpensAfterRebuildAndSwap(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		for name, lost := range map[string]string{"all files are there": "", "no queues": "consumequeue", "no index": "index", "no transactions": "transaction"} {
			t.Run(dialect+", "+name, func(t *testing.T) {
				t.Parallel()
				dir, made := filepath.Join(golden.TempDir(t), "store"), filepath.Join(golden.TempDir(t), "new")
				for range 3 {
					status, _, errOut := call(t, "put", dir, "--topic", "T", "--body", "hello", "--dialect", dialect, "--segment-size", "65536",
						"--queue-segment-size", "600", "--index-slots", "100", "--index-entries", "50", "--state-segment-size", "2400", "--redo-segment-size", "2000")
					require.Equal(t, cli.StatusFine, status, errOut)
				}
				before := markerOf(t, dir)
				if lost != "" {
					require.NoError(t, os.RemoveAll(filepath.Join(dir, lost)))
				}
				for _, args := range [][]string{{"rebuild", dir, "--to", made}, {"swap", dir, "--from", made}, {"check", dir}, {"recover", dir}, {"put", dir, "--topic", "T", "--key", "k"}, {"check", dir}} {
					status, out, errOut := call(t, args...)
					require.Equal(t, cli.StatusFine, status, "%v: %s%s", args, out, errOut)
				}
				require.Equal(t, before, markerOf(t, dir))
			})
		}
	}
}

// An interrupted rebuild is incomplete, so swap refuses it and says what to do.
func TestSwapRefusesTheResultOfAnInterruptedRebuild(t *testing.T) {
	t.Parallel()
	dir, made := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "new")
	before := golden.Snapshot(t, dir)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.Equal(t, cli.StatusTrouble, run(ctx, []string{"rebuild", dir, "--to", made}, io.Discard, io.Discard))
	status, out, errOut := call(t, "swap", dir, "--from", made)
	require.Equal(t, cli.StatusTrouble, status, out)
	require.Contains(t, errOut, "did not finish")
	delete(before, "lock")
	after := golden.Snapshot(t, dir)
	delete(after, "lock")
	require.Equal(t, before, after)

	again := made + ".again"
	status, _, errOut = call(t, "rebuild", dir, "--to", again)
	require.Equal(t, cli.StatusFine, status, errOut)
	status, _, errOut = call(t, "swap", dir, "--from", again)
	require.Equal(t, cli.StatusFine, status, errOut)
}

func TestARepeatedRebuildSaysWhatToDo(t *testing.T) {
	t.Parallel()
	dir, made := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "new")
	mustWork(t, "rebuild", dir, "--to", made)
	status, _, errOut := call(t, "rebuild", dir, "--to", made)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "a finished rebuild")
}

func TestRebuildSaysWhenTheLogLacksItsTopic(t *testing.T) {
	t.Parallel()
	dir, made := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "new")
	status, _, errOut := call(t, "rebuild", dir, "--to", made, "queues", "--topic", "Absent")
	require.Equal(t, cli.StatusFine, status)
	require.Contains(t, errOut, "no queue was rebuilt")
}
