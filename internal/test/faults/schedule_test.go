//go:build faults && linux

package faults_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The commits of v0.5.0 and v0.4.0.
const lastRelease, releaseBefore = "12232001", "2b2160f4"

var (
	firstSeed  = flag.Uint64("faults.seed", 1, "seed of the first schedule")
	count      = flag.Uint64("faults.count", 1, "number of schedules, with consecutive seeds; -parallel limits how many run at once")
	list       = flag.String("faults.list", "", "faults in order, as a,b+c, where b and c run at once (default: random)")
	retention  = flag.Bool("faults.retention", false, "delete old segments meanwhile (default: in random schedules with a seed divisible by 3)")
	patience   = flag.Duration("faults.patience", 3*time.Minute, "longest wait for progress")
	program    = flag.String("faults.storectl", "", "absolute path of the program to test (default: built from this checkout)")
	oldRelease = flag.String("faults.release", "", "commit that the group starts with (default: "+lastRelease+" for upgrade, "+releaseBefore+" for refuse)")
	oldProgram = flag.String("faults.old", "", "absolute path of that release's storectl (default: built from git's history)")
)

// plan is what a run does.
type plan struct {
	seed         uint64
	steps        []string
	retention    bool
	current, old string // programs; the members start with old, if there is one
}

func TestAGroupKeepsItsPromisesUnderFaults(t *testing.T) {
	base := plan{current: *program, retention: *retention}
	if *list != "" {
		base.steps = parseSteps(t, *list)
	}
	if base.current == "" {
		base.current = build(t, "../../..")
	}
	if base.uses("upgrade") {
		base.old = oldStorectl(t, lastRelease)
	} else if base.uses("refuse") {
		base.old = oldStorectl(t, releaseBefore)
	}
	for i := range *count {
		p := base
		p.seed = *firstSeed + i
		if p.steps == nil {
			p.steps, p.retention = randomSteps(p.seed), p.retention || p.seed%3 == 0
		}
		p.retention = p.retention || strings.Contains(strings.Join(p.steps, ","), ":compacted") // the aged store has that topic
		t.Run(fmt.Sprint("seed", p.seed), func(t *testing.T) {
			t.Parallel()
			run(t, p)
		})
	}
}

func parseSteps(t *testing.T, text string) []string {
	all, steps := catalog(), strings.Split(text, ",")
	for _, step := range steps {
		for i, name := range strings.Split(step, "+") {
			f, ok := all[name]
			require.True(t, ok, "unknown fault %q; the faults are %v", name, slices.Sorted(maps.Keys(all)))
			require.True(t, i == 0 || f.class == passing, "%s must be the first fault of the step %s", name, step)
		}
	}
	return steps
}

// randomSteps returns seven steps, two of them with two faults. It draws a family such as flip first, so that families
// with many faults do not crowd out the others.
func randomSteps(seed uint64) (steps []string) {
	rng, all := rand.New(rand.NewPCG(seed, 0)), catalog()
	draw := func(c class) string {
		families := map[string][]string{}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			family, _, _ := strings.Cut(name, ":")
			if all[name].class == c {
				families[family] = append(families[family], name)
			}
		}
		names := families[slices.Sorted(maps.Keys(families))[rng.IntN(len(families))]]
		return names[rng.IntN(len(names))]
	}
	steps = []string{
		draw(passing), draw(passing), draw(restarts), draw(restarts), draw(restarts),
		draw(passing) + "+" + draw(passing), draw(restarts) + "+" + draw(passing),
	}
	rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	return steps
}

// uses reports whether the plan has a fault of a family.
func (p *plan) uses(family string) bool {
	return strings.Contains("+"+strings.Join(p.steps, "+"), "+"+family)
}

func (p *plan) segmentSize() int64 {
	if p.uses("slow") {
		return 8 << 20
	}
	return 256 << 10
}

// Small files roll over often.
const queueSegmentSize, indexSlots, indexEntries = 6000, 1000, 4000

func (p *plan) brokerSettings() []string {
	return append(p.retentionSettings(),
		fmt.Sprint("mappedFileSizeCommitLog=", p.segmentSize()), fmt.Sprint("maxMessageSize=", p.segmentSize()/2),
		fmt.Sprint("mappedFileSizeConsumeQueue=", queueSegmentSize), fmt.Sprint("maxHashSlotNum=", indexSlots), fmt.Sprint("maxIndexNum=", indexEntries),
		"transactionCheckInterval=1000", "transactionTimeOut=1000", "transactionCheckMax=100000")
}

func build(t *testing.T, source string, flags ...string) string {
	name := filepath.Join(t.TempDir(), "storectl")
	args := append([]string{"build", "-C", source, "-buildvcs=false", "-o", name}, flags...)
	out, err := exec.Command("go", append(args, "./storectl")...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return name
}

func oldStorectl(t *testing.T, commit string) string {
	if *oldProgram != "" {
		return *oldProgram
	}
	return buildRelease(t, cmp.Or(*oldRelease, commit))
}

func buildRelease(t *testing.T, commit string) string {
	dir := t.TempDir()
	archive := filepath.Join(dir, "source.tar")
	out, err := exec.Command("git", "-C", "../../..", "archive", "-o", archive, commit).CombinedOutput()
	require.NoError(t, err, "this schedule needs git and commit %s: fetch the history\n%s", commit, out)
	out, err = exec.Command("tar", "-xf", archive, "-C", dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return build(t, dir, "-trimpath") // or the build cache would miss in each new directory
}

func run(t *testing.T, p plan) {
	dir, err := os.MkdirTemp("", "faults-") // unlike t.TempDir, it outlives a failure
	require.NoError(t, err)
	l := &load{cluster: &cluster{plan: p, t: t, dir: dir, began: time.Now()}, consumed: map[string]time.Duration{}}
	l.listed.Store(new([]*member))
	l.logf("at %s: -faults.seed=%d -faults.retention=%t -faults.list=%s", l.began.Format("15:04:05.000"), p.seed, p.retention, strings.Join(p.steps, ","))
	t.Cleanup(func() {
		if t.Failed() {
			l.logf("the stores, the logs and the history of seed %d are in %s", p.seed, dir)
		} else {
			require.NoError(t, os.RemoveAll(dir))
		}
	})
	var marks []time.Duration // between the steps
	together(func() {
		l.form()
		l.startClients()
		l.awaitSends()
		marks = append(marks, l.now())
		for i, step := range p.steps {
			l.runStep(step, rand.New(rand.NewPCG(p.seed, uint64(i+1))))
			marks = append(marks, l.now())
		}
		l.drain()
	})
	l.stopClients()
	together(l.stopAndCheckStores)
	l.printPauses(marks)
	together(l.checkHistory)
}

func (l *load) runStep(step string, rng *rand.Rand) {
	leader, names := l.awaitLeader(), strings.Split(step, "+")
	followers := slices.DeleteFunc(slices.Clone(l.members()), func(m *member) bool { return m == leader })
	var jobs []func()
	for _, name := range names {
		i := rng.IntN(2)
		s := &scene{l, rand.New(rand.NewPCG(rng.Uint64(), 0)), leader, followers[i], followers[1-i], len(names) == 1}
		l.logf("%s: leader %v, followers %v and %v", name, leader, s.a, s.b)
		jobs = append(jobs, func() {
			s.sleep(0, time.Second)
			catalog()[name].run(s)
		})
	}
	together(jobs...)
	l.awaitWhole()
	l.awaitSends()
}

// printPauses prints for each step the longest time without an acknowledgment, and the longest from one to its delivery.
func (l *load) printPauses(marks []time.Duration) {
	for i := 1; i < len(marks); i++ {
		var sending, consuming time.Duration
		previous := marks[i-1]
		for _, s := range l.history.Sends {
			if s.At != nil && s.Return > marks[i-1] && s.Return <= marks[i] {
				sending, previous = max(sending, s.Return-previous), s.Return
				consuming = max(consuming, l.consumed[s.IDs[0]]-s.Return)
			}
		}
		l.logf("%-36s sends paused %4.1f s, consumers lagged %4.1f s", l.steps[i-1], sending.Seconds(), consuming.Seconds())
	}
}
