// Package tune finds the settings that suit a disk and a workload, and the highest rate that keeps a limit of latency.
//
// Every figure comes from a new store that takes puts while consumers read old messages from the same disk (rig.go).
// The decisions (compare.go, search.go) see the machine only through an interface, so tests can give them any disk.
package tune

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

// Goal is what settings are tuned for. The zero value asks how many messages a second the disk takes with p99 under 5 ms,
// while two consumers catch up. Each put waits for the disk.
type Goal struct {
	// Sync is the durability that you need. Advice never changes it. Default rocketstore.SyncGroup.
	Sync rocketstore.SyncPolicy `json:"-"`
	// Limit bounds the 99th percentile of a put's latency, counted from when it was due. Default 5 ms, at most 1 s.
	Limit time.Duration `json:"limit"`
	// Consumers read old messages from the disk meanwhile; negative means none. Default: the workload's lagging groups, or 2.
	Consumers int `json:"consumers"`
	// Writers is how many puts may be under way. Default 64, or 1 under SyncInterval.
	Writers int `json:"writers"`
	// Rate is the only rate to measure, in messages a second. Default: search for the highest.
	Rate float64 `json:"givenRate,omitempty"`
}

const (
	maxConsumers = 64
	maxWriters   = 4096
	maxRate      = 1e7
	// MinSamples is the least number of puts from which anything is concluded.
	MinSamples = 200
	// FlushEvery is the default of Options.FlushEvery. A shorter run under SyncInterval never meets a sync.
	FlushEvery = 500 * time.Millisecond
	// busyShare is the share of the processors that other programs may take.
	busyShare = 0.25
)

// Check reports what is wrong with a goal.
func (g Goal) Check() error {
	switch {
	case g.Sync != rocketstore.SyncInterval && g.Sync != rocketstore.SyncGroup:
		return fmt.Errorf("the sync policy is %d, want SyncInterval or SyncGroup", g.Sync)
	case g.Limit < 0 || g.Limit > time.Second:
		return fmt.Errorf("the limit for p99 is %v, want a positive time of at most 1s", g.Limit)
	case g.Consumers > maxConsumers:
		return fmt.Errorf("the number of consumers is %d, want at most %d", g.Consumers, maxConsumers)
	case g.Writers < 0 || g.Writers > maxWriters:
		return fmt.Errorf("the number of writers is %d, want 1 to %d", g.Writers, maxWriters)
	case g.Rate == 0 || g.Rate >= 1 && g.Rate <= maxRate:
		return nil
	}
	return fmt.Errorf("the rate is %v, want 1 to %.0f messages a second", g.Rate, maxRate)
}

func (g Goal) withDefaults(lagging int) Goal {
	g.Limit = cmp.Or(g.Limit, 5*time.Millisecond)
	g.Consumers = max(cmp.Or(g.Consumers, min(lagging, maxConsumers), 2), 0)
	if g.Sync == rocketstore.SyncGroup {
		g.Writers = cmp.Or(g.Writers, 64)
	}
	g.Writers = max(g.Writers, 1)
	return g
}

// Config says where and for how long to measure.
type Config struct {
	Goal
	Dir         string
	Profile     *workload.Profile
	SegmentSize int64
	Unit        time.Duration     // all times are multiples of it
	Progress    func(what string) // called before each run; may be nil
}

// The units after which the comparison and the search begin no further run.
const (
	compareUnits = 88
	totalUnits   = 135
)

// extra returns the further time that many queues need, as a share of the usual. Each run creates and deletes all queues.
func (c Config) extra() (share float64) {
	for _, topic := range c.Profile.Topics {
		share += float64(topic.Queues) / 1000
	}
	return min(max(share-0.1, 0), 2)
}

// Length returns about how long [Run] takes.
func (c Config) Length() time.Duration {
	return time.Duration(totalUnits * (1 + c.extra()) * float64(c.Unit))
}

// Result is the outcome of [Run].
type Result struct {
	Goal
	Policy    Setting       `json:"sync"`
	TimerLate time.Duration `json:"timerLate"` // p99 of puts that do nothing; part of every latency

	TrialRate float64 `json:"trialRate"` // the fixed rate at which settings were compared
	Tried     []Trial `json:"tried"`     // the defaults, then each candidate
	Checked   []Trial `json:"checked"`   // fresh runs: the defaults, then the best candidate
	Advised   Setting `json:"advised"`
	Judged    bool    `json:"judged"` // whether the figures were good enough for advice
	Verdict   string  `json:"verdict"`
	Apply     Apply   `json:"apply"`

	Points  []Point `json:"points"`  // by rate, with the advised settings
	MaxRate float64 `json:"maxRate"` // the highest rate that met the limit, or 0
	Answer  string  `json:"answer"`

	Warnings []string `json:"-"`
}

// plan is one run in a new store: first at a fixed rate, then as fast as possible. Either time may be 0.
type plan struct {
	setting        Setting
	rate           float64
	fixed, flatOut time.Duration
}

// figures are what a run has measured.
type figures struct {
	Point
	peak   float64 // puts a second, flat out
	others float64 // share of the processors that other programs took
}

// machine is the disk with everything around it.
type machine interface {
	run(ctx context.Context, p plan) (figures, error)
	// idle measures how late the timer is, and the share of the time in which the disk works for others.
	idle(ctx context.Context) (late time.Duration, diskBusy float64, err error)
}

type tuner struct {
	Result
	machine  machine
	unit     time.Duration
	progress func(string)
	start    time.Time
	extra    float64       // further time, as a share of the usual
	lastRun  time.Duration // how long it took
	others   []float64     // of each run of the present phase
}

// Run compares settings and then measures latency with the advised ones. It removes all its files, also when ctx ends.
func Run(ctx context.Context, c Config) (res *Result, err error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	c.Goal = c.withDefaults(len(lagging(c.Profile)))
	c.Unit = max(c.Unit, time.Millisecond)
	t := tuner{Goal: c.Goal, unit: c.Unit, progress: c.Progress, start: time.Now(), extra: c.extra()}
	r := &rig{Config: c}
	defer func() { err = errors.Join(err, r.close()) }()
	if err := r.open(ctx); err != nil {
		return nil, err
	}
	t.machine, t.Warnings = r, r.warnings
	if err := t.tune(ctx); err != nil {
		return nil, err
	}
	if c.Profile.Rate >= 1 {
		t.Answer += " The workload's mean rate is " + PerSecond(c.Profile.Rate) + "."
	}
	return &t.Result, nil
}

func (t *tuner) tune(ctx context.Context) error {
	late, before, err := t.machine.idle(ctx)
	if err != nil {
		return err
	}
	if err := t.compare(ctx); err != nil {
		return err
	}
	// Our own last writes can disturb one look at the idle machine, so the better of two counts.
	lateAfter, after, err := t.machine.idle(ctx)
	if err != nil {
		return err
	}
	t.judge(min(before, after))
	t.Policy, t.Apply, t.TimerLate = t.policy(), t.texts(t.Advised), min(late, lateAfter)
	if t.TimerLate > t.Limit/2 {
		t.warn("puts that do nothing already have a p99 of %v here: the timer is too coarse or the machine too busy for a limit of %v",
			Rounded(t.TimerLate), t.Limit)
	}
	t.others = nil
	if err := t.search(ctx); err != nil {
		return err
	}
	t.withhold()
	t.answer()
	return nil
}

func (t *tuner) run(ctx context.Context, what string, p plan) (figures, error) {
	if t.progress != nil {
		t.progress(what)
	}
	began := time.Now()
	f, err := t.machine.run(ctx, p)
	if err != nil {
		return f, fmt.Errorf("%s: %w", what, err)
	}
	t.lastRun, t.others = time.Since(began), append(t.others, f.others)
	return f, nil
}

// fits reports whether so many more runs are likely to end within so many units from the start.
func (t *tuner) fits(runs, units int) bool {
	return time.Since(t.start)+time.Duration(runs)*t.lastRun <= time.Duration(float64(units)*(1+t.extra))*t.unit
}

// tooShort reports whether a run of that length says nothing about the disk.
func (t *tuner) tooShort(length time.Duration) bool {
	mayMissTheFlush := t.Sync == rocketstore.SyncInterval && length <= FlushEvery
	return length < FlushEvery/5 || mayMissTheFlush
}

func (t *tuner) warn(format string, args ...any) {
	t.Warnings = append(t.Warnings, fmt.Sprintf(format, args...))
}

// Median returns the middle value, or 0 without any.
func Median[T ~int64 | ~float64](all []T) T {
	if len(all) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(all))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}
