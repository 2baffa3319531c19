package storetest

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
)

var crashBugs = flag.Int("crash.bugs", 0, "crash tests: with how many seeds each planted bug is looked for; 0: with 6, and only in a long run")

// skip plants a bug: operations of these kinds on files of the directory claim success and do nothing.
func skip(dir string, ops ...crashfs.Op) func(*call) {
	return func(c *call) {
		if slices.Contains(ops, c.op) && (c.name == dir || strings.HasPrefix(c.name, dir+"/")) {
			c.skip = true
		}
	}
}

// shortSync plants a bug: an msync that is a page too short.
func shortSync(dir string) func(*call) {
	return func(c *call) {
		if c.op == crashfs.OpSyncRange && strings.HasPrefix(c.name, dir+"/") {
			c.n -= mappedfile.PageSize
			c.skip = c.n <= 0
		}
	}
}

var unitCount = regexp.MustCompile(`"units": \d+`)

// lowerUnitCount makes the store's marker count one unit. With the true count, recovery rebuilds the units that were not synced.
func lowerUnitCount(c *call) {
	if c.op == crashfs.OpWrite && strings.HasPrefix(c.name, "config/") {
		c.data = unitCount.ReplaceAll(c.data, []byte(`"units": 1`))
	}
}

// plantedBug is something that an implementation may do wrong.
type plantedBug struct {
	name string
	harm func(*call)
	// where adjusts a history so that the bug can show.
	where func(*history)
	// more multiplies the number of cuts, for bugs whose effects recovery usually repairs.
	more int
}

func plantedBugs() []plantedBug {
	return []plantedBug{
		{name: "skipped directory sync", harm: skip("commitlog", crashfs.OpSyncDir)},
		{name: "msync a page too short", harm: shortSync("commitlog"), where: func(h *history) { h.opts.Write = mappedfile.Mapped }},
		{name: "checkpoint before its data", more: 5, harm: skip("consumequeue", crashfs.OpSyncRange), where: func(h *history) {
			h.opts.Recovery.VerifyBytes, h.opts.NoIndex, h.past, h.idle, h.long = 1, true, nil, true, 3
			h.harm = append(h.harm, lowerUnitCount)
			h.often = append(h.often, (*history).checkpoint, (*history).checkpoint, (*history).timePasses, (*history).timePasses)
		}},
		{name: "index not cut", harm: skip("index", crashfs.OpRemove), where: func(h *history) {
			h.opts.NoIndex = false
			h.past = []int{endKill, endCut}
		}},
		{name: "redo log not cut", harm: skip("transaction/redolog", crashfs.OpWrite, crashfs.OpRemove), where: func(h *history) {
			h.use("3.1", true)
			h.opts.Sync, h.opts.RedoSegmentSize, h.past = commitlog.SyncInterval, 20, slices.Repeat([]int{endCut}, 12)
			h.often = append(h.often, (*history).prepare, (*history).prepare, (*history).writeback)
		}},
		{name: "state table not synced", harm: skip("transaction/statetable", crashfs.OpSyncRange), where: func(h *history) {
			h.use("3.1", true)
			h.past, h.often = []int{endKill}, append(h.often, (*history).prepare)
			h.last = append(h.last, (*history).finish, (*history).finish, (*history).finish, (*history).finish)
		}},
	}
}

// The suite must be able to fail: it has to catch each planted bug with at least half of the seeds.
func TestCrashImagesCatchPlantedBugs(t *testing.T) {
	longtest.SkipUnderRace(t)
	seeds := *crashBugs
	if seeds == 0 {
		longtest.Only(t)
		seeds = 16
	}
	t.Parallel()
	for _, bug := range plantedBugs() {
		t.Run(bug.name, func(t *testing.T) {
			caught, planted, first := 0, 0, error(nil)
			for seed := uint64(1); seed <= uint64(seeds); seed++ {
				var happened atomic.Bool
				_, _, err := historyOf(t, seed, cutsPerSeed*max(1, bug.more), func(h *history) {
					h.harm = append(h.harm, func(c *call) {
						bug.harm(c)
						if c.skip {
							happened.Store(true)
						}
					})
					if bug.where != nil {
						bug.where(h)
					}
				})
				if happened.Load() {
					planted++
				}
				if err != nil {
					caught++
					if first == nil {
						first = err
					}
				}
			}
			t.Logf("happened with %d, caught with %d of %d seeds, first: %v", planted, caught, seeds, first)
			require.GreaterOrEqual(t, 2*planted, seeds)
			require.GreaterOrEqual(t, 2*caught, seeds)
		})
	}
}
