//go:build unix

package repair_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	rebuilder "github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/largestore"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const firstQueue = "consumequeue/Topic0/0/00000000000000000000"

// storeAndQueues returns a store with two short queues in files of the usual size, and its rebuilt queues.
func storeAndQueues(t *testing.T) (dir string, made mappedfile.FS) {
	t.Helper()
	dir = golden.TempDir(t)
	require.NoError(t, largestore.Generate(dir, largestore.Spec{Queues: 2, SegmentSize: 64 << 10, IndexSlots: 7, IndexEntries: 10}))
	return dir, rebuild(t, dir, rebuilder.Options{Queues: true})
}

func TestSwapLeavesTheUnusedPartOfAQueueAHole(t *testing.T) {
	dir, made := storeAndQueues(t)
	blocks := func() int64 {
		info, err := os.Stat(filepath.Join(dir, firstQueue))
		require.NoError(t, err)
		return info.Sys().(*syscall.Stat_t).Blocks
	}
	before := blocks()
	_, err := open(t, dir).Swap(t.Context(), made)
	require.NoError(t, err)
	require.LessOrEqual(t, blocks(), before)
	require.Empty(t, findings(t, dir))
}

func TestSwapRefusesAnObstacleBeforeItChangesAnything(t *testing.T) {
	const folder = "consumequeue/Topic0/0"
	obstacles := map[string]struct {
		name string
		make func(at, old string) error // old is the former content, elsewhere in the store
		kind string
	}{
		"folder for a file":       {firstQueue, func(at, _ string) error { return os.Mkdir(at, 0o750) }, "a folder"},
		"pipe for a file":         {firstQueue, func(at, _ string) error { return syscall.Mkfifo(at, 0o600) }, "a named pipe"},
		"absolute link to file":   {firstQueue, func(at, old string) error { return os.Symlink(old, at) }, "a symbolic link"},
		"relative link to file":   {firstQueue, func(at, _ string) error { return os.Symlink("../../../old", at) }, "a symbolic link"},
		"broken link":             {firstQueue, func(at, _ string) error { return os.Symlink("gone", at) }, "a symbolic link"},
		"file for a folder":       {folder, func(at, _ string) error { return os.WriteFile(at, nil, 0o600) }, "a file"},
		"absolute link to folder": {folder, func(at, old string) error { return os.Symlink(old, at) }, "a symbolic link"},
		"relative link to folder": {folder, func(at, _ string) error { return os.Symlink("../../old", at) }, "a symbolic link"},
		"broken link to folder":   {folder, func(at, _ string) error { return os.Symlink("gone", at) }, "a symbolic link"},
	}
	for name, o := range obstacles {
		t.Run(name, func(t *testing.T) {
			dir, made := storeAndQueues(t)
			at, old := filepath.Join(dir, o.name), filepath.Join(dir, "old")
			require.NoError(t, os.Rename(at, old))
			require.NoError(t, o.make(at, old))
			r := open(t, dir)
			for _, r.DryRun = range []bool{true, false} {
				_, err := r.Swap(t.Context(), made)
				require.ErrorContains(t, err, o.name+": "+o.kind+" is in the way")
			}
			require.NoDirExists(t, filepath.Join(dir, layout.LostAndFound))
			require.FileExists(t, filepath.Join(dir, "consumequeue/Topic0/1/00000000000000000000"))

			require.NoError(t, os.Remove(at))
			_, err := r.Swap(t.Context(), made)
			require.NoError(t, err)
			require.Empty(t, findings(t, dir))
		})
	}
}

func TestASwapThatStopsBeforeItsFirstStepLeavesNothing(t *testing.T) {
	dir, made := storeAndQueues(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := open(t, dir).Swap(ctx, faultfs.On(made, faultfs.Open, func(c faultfs.Call) error {
		if c.Name == firstQueue {
			cancel()
		}
		return c.Do()
	}))
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "nothing was changed")
	require.NoDirExists(t, filepath.Join(dir, layout.LostAndFound, "repair.1"))
}

func TestCheckAndRecoveryNameAnUnfinishedRepair(t *testing.T) {
	dir, made := storeAndQueues(t)
	r := open(t, dir)
	j, err := r.Swap(t.Context(), made)
	require.NoError(t, err)
	require.NoError(t, r.Close())
	for state, unfinished := range map[string]int{"begun": 1, "undoing": 1, "done": 0, "undone": 0} {
		text := `{"number": 1, "kind": "swap", "state": "` + state + `", "steps": []}`
		require.NoError(t, os.WriteFile(filepath.Join(dir, j.Dir(), "journal.json"), []byte(text), 0o600))
		found := findings(t, dir)
		plan, _, err := rocketstore.Plan(t.Context(), dir, nil)
		require.NoError(t, err)
		require.Len(t, found, unfinished, state)
		require.Equal(t, unfinished > 0, plan.Refused != nil, state)
		if unfinished > 0 {
			require.Contains(t, found[0], j.Dir())
			require.Equal(t, j.Dir(), plan.Refused.File)
		}
	}
}

func TestSwapKeepsTheEndOfAQueueWithoutMessages(t *testing.T) {
	const idle = "consumequeue/Idle/0/00000000000000000000"
	for name, c := range map[string]struct {
		size     int64 // of the rebuilt files
		damaged  bool
		oldStyle bool // the rebuild lacks the queue, as one by an earlier release does
	}{
		"sound": {}, "other size": {size: 400}, "damaged": {damaged: true}, "other size, earlier release": {size: 400, oldStyle: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := golden.TempDir(t)
			s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 4096, QueueSegmentSize: 200, NoIndex: true})
			require.NoError(t, err)
			for _, topic := range append(slices.Repeat([]string{"Idle"}, 5), slices.Repeat([]string{"Busy"}, 50)...) {
				_, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: []byte("body")})
				require.NoError(t, err)
			}
			require.NoError(t, s.Close(t.Context()))
			require.NoError(t, os.Remove(filepath.Join(dir, "commitlog", mappedfile.SegmentName(0))))
			if c.damaged {
				require.NoError(t, os.Truncate(filepath.Join(dir, idle), 110))
			}
			made := rebuild(t, dir, rebuilder.Options{Queues: true, Sizes: read.Sizes{Queue: c.size}})
			if c.oldStyle {
				require.NoError(t, made.Remove(idle))
			}
			r := open(t, dir)
			_, err = r.Swap(t.Context(), made)
			require.NoError(t, errors.Join(err, r.Close()))
			if !c.oldStyle {
				require.FileExists(t, filepath.Join(dir, idle), "RocketMQ goes by the files")
			}
			s, err = rocketstore.Open(dir, &rocketstore.Options{NoIndex: true})
			require.NoError(t, err)
			res, err := s.Put(t.Context(), &message.Message{Topic: "Idle", Body: []byte("next")})
			require.NoError(t, errors.Join(err, s.Close(t.Context())))
			require.EqualValues(t, 5, res.QueueOffset)
		})
	}
}
