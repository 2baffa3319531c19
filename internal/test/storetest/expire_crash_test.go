package storetest

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// cutOptions returns the options for stores that lose power.
func cutOptions(fsys mappedfile.FS, dialect string) *rocketstore.Options {
	return &rocketstore.Options{
		FS: fsys, Dialect: dialect, SegmentSize: 4096, QueueSegmentSize: 400, IndexSlots: 50, IndexEntries: 40,
		HoldDelayed: true, FlushEvery: time.Hour, CheckpointEvery: time.Hour,
		Retention: rocketstore.Retention{Interval: time.Nanosecond},
	}
}

// cutWhileExpiring cuts the power at a step of a deletion. It returns the disk, the earlier queues and the steps of a
// whole deletion.
func cutWhileExpiring(t *testing.T, dialect string, after int, plant func(*crashfs.FS)) (*crashfs.FS, map[string]map[int64]int64, int) {
	t.Helper()
	fsys := crashfs.New(memfs.New())
	s, err := rocketstore.Open("", cutOptions(fsys, dialect))
	require.NoError(t, err)
	putSome(t, s, 0, 120)
	all := readQueues(t, s)
	require.NoError(t, s.Sync()) // acknowledged, but the derived files are not durable
	if plant != nil {
		plant(fsys)
	}
	before := len(fsys.Events())
	if after >= 0 {
		fsys.CrashAfter(before + after)
	}
	_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 2 * 4096, Force: true})
	steps := len(fsys.Events()) - before
	if after < 0 {
		require.NoError(t, err)
	}
	require.NoError(t, s.Abandon())
	return fsys, all, steps
}

// wrongAfterCut opens a disk after a power cut. It reports missing messages and queue offsets that do not continue.
func wrongAfterCut(t *testing.T, image mappedfile.FS, dialect string, all map[string]map[int64]int64) string {
	t.Helper()
	s, err := rocketstore.Open("", cutOptions(image, dialect))
	if err != nil {
		return err.Error()
	}
	defer func() { require.NoError(t, s.Abandon()) }()
	start, _ := s.Bounds()
	want, got := above(all, start), readQueues(t, s)
	if !maps.EqualFunc(want, got, maps.Equal) {
		return fmt.Sprintf("want %v, have %v", want, got)
	}
	for q, units := range all {
		topic, id := q[:len(q)-2], int32(q[len(q)-1]-'0')
		r, err := s.Put(t.Context(), msg(topic, id, "next", "", ""))
		if err != nil {
			return err.Error()
		}
		if int(r.QueueOffset) != len(units) {
			return fmt.Sprintf("%s goes on at %d, want %d", q, r.QueueOffset, len(units))
		}
	}
	return ""
}

// After a power cut at any step of a deletion, the remaining log is served and no queue offset is reused, even in
// removed queues.
func TestPowerCutsWhileExpiring(t *testing.T) {
	for _, dialect := range []string{"4.9", "3.1"} {
		t.Run(dialect, func(t *testing.T) {
			_, _, steps := cutWhileExpiring(t, dialect, -1, nil)
			require.Greater(t, steps, 20)
			for after := 0; after <= steps; after += longtest.Size(7, 1) {
				fsys, all, _ := cutWhileExpiring(t, dialect, after, nil)
				for seed := range uint64(4) {
					require.Empty(t, wrongAfterCut(t, fsys.Image(seed), dialect, all), "after %d steps, seed %d", after, seed)
				}
			}
		})
	}
}

// The suite catches reused offsets when the syncs before a deletion, or those of the idle queues' file, are skipped.
func TestPowerCutsWhileExpiringSeePlantedBugs(t *testing.T) {
	for name, plant := range map[string]func(*crashfs.FS){
		"queues are not synced": func(c *crashfs.FS) {
			for _, files := range []string{"consumequeue/*/*/*", "rocketstore.new.consumequeue.*"} { // a new one is open under that name
				c.Ignore(crashfs.OpSyncRange, files)
				c.Ignore(crashfs.OpSync, files)
			}
		},
		"the marker is not synced": func(c *crashfs.FS) { c.Ignore(crashfs.OpSyncDir, "config") },
	} {
		t.Run(name, func(t *testing.T) {
			_, _, steps := cutWhileExpiring(t, "4.9", -1, plant)
			for after := steps; after >= 0; after-- {
				fsys, all, _ := cutWhileExpiring(t, "4.9", after, plant)
				for seed := range uint64(4) {
					if wrongAfterCut(t, fsys.Image(seed), "4.9", all) != "" {
						return
					}
				}
			}
			t.Fatal("not seen")
		})
	}
}
