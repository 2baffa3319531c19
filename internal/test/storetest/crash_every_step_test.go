package storetest

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

var (
	crashSubsets = flag.Int("crash.subsets", 0, "crash tests: how many images of each cut of a small history are looked at, all if there are no more; 0: three of every third")
	crashCut     = flag.Int("crash.cut", -1, "crash tests: the one cut of a small history to look at")
)

// smallHistory is one short life of a store, operation by operation.
type smallHistory struct {
	name   string
	line   string
	table  bool
	policy commitlog.SyncPolicy
	does   []func(*history) error
}

func smallHistories() []smallHistory {
	put := func(h *history) error { return h.put(h.message()) }
	return []smallHistory{
		{"puts", "4.9", false, commitlog.SyncGroup, []func(*history) error{put, put}},
		{"unsynced puts", "5.3", false, commitlog.SyncInterval, []func(*history) error{put, put, (*history).sync, put}},
		{"state table", "3.1", true, commitlog.SyncGroup, []func(*history) error{(*history).prepare, (*history).prepare, (*history).finish}},
		{"half messages", "4.9", false, commitlog.SyncInterval, []func(*history) error{(*history).prepare, (*history).finish, (*history).checkpoint}},
		{"roll", "4.9", true, commitlog.SyncInterval, []func(*history) error{(*history).putBatch, (*history).putBatch, (*history).putBatch, (*history).putBatch}},
	}
}

// few is the default number of images per cut, and the default distance between cuts.
const few = 3

// subsetsOf runs a small history, cuts the power at a step and examines the possible disk states. It returns the number
// of steps in the whole history.
func (s *smallHistory) subsetsOf(t *testing.T, cut int) (steps int, n tally, err error) {
	err = bubble(t, func() error {
		h := newHistory(7)
		h.use(s.line, s.table)
		h.opts.Sync, h.opts.Write, h.opts.HoldDelayed, h.opts.NoIndex, h.past = s.policy, mappedfile.Mapped, true, false, nil
		h.does = s.does
		defer func() { n = h.tally }()
		if steps, err = h.run(cut); err != nil {
			return err
		}
		for image := range h.disk.Images(cmp.Or(*crashSubsets, few)) {
			if err := h.examine(image.FS); err != nil {
				return fmt.Errorf("%w\nimage %s", err, image.Text)
			}
		}
		return nil
	})
	return steps, n, err
}

// Small histories lose power after each step. The flag sets how many of the possible disk states are examined.
func TestCrashOfSmallHistoriesAtEveryStep(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	t.Parallel()
	for _, s := range smallHistories() {
		t.Run(s.name, func(t *testing.T) {
			steps, sum, err := s.subsetsOf(t, whole)
			require.NoError(t, err)
			for cut := range steps {
				if *crashCut >= 0 && cut != *crashCut || *crashCut < 0 && *crashSubsets == 0 && cut%few != 0 {
					continue
				}
				_, n, err := s.subsetsOf(t, cut)
				sum.add(n)
				if err != nil {
					t.Errorf("cut after %d steps: %v\nreplay: go test ./internal/test/storetest -run '%s' -crash.subsets=%d -crash.cut=%d", cut, err, t.Name(), *crashSubsets, cut)
				}
			}
			t.Logf("%d steps, %+v", steps, sum)
		})
	}
}

// The same seed produces the same disk operations and images, so that a failure can be replayed. An exact replay needs -cpu 1:
// with more processors, the goroutine that reserves blocks can overtake the append that has woken it. On one processor that is
// rare, because Go must preempt the history at just such a place. So if two runs differ, the next four must agree.
func TestCrashImagesReplay(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for seed := uint64(1); seed <= longtest.Size[uint64](4, 20); seed++ {
		if first := replayed(t, seed); first == replayed(t, seed) {
			continue
		}
		want := replayed(t, seed)
		for range 3 {
			require.Equal(t, want, replayed(t, seed), "seed %d", seed)
		}
	}
}

// replayed runs a history, and lists its disk operations and the files of one image.
func replayed(t *testing.T, seed uint64) string {
	var did strings.Builder
	require.NoError(t, bubble(t, func() error {
		h := newHistory(seed)
		if _, err := h.run(60); err != nil {
			return err
		}
		for _, e := range h.disk.Events() {
			fmt.Fprintln(&did, e)
		}
		files, err := diskContents(h.disk.Image(5))
		for _, name := range slices.Sorted(maps.Keys(files)) {
			fmt.Fprintf(&did, "%s %08x\n", name, message.CRC([]byte(files[name])))
		}
		return err
	}))
	return did.String()
}
