package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// Report holds the results of a run.
type Report struct {
	Hosts   []Host // one for each folder
	Began   string // RFC 3339, UTC
	Answers []Answer
	Results []Result
	// Intervals holds the figures of a long run over time, case after case. Their syncs are not counted.
	Intervals []Result
	// Tuning is nil after [Runner.Measure], or if the run ended early.
	Tuning *tune.Result
	// Warnings say which figures not to trust, and why.
	Warnings []string
}

// Runner measures cases. Each gets a directory of its own, which is removed afterwards.
type Runner struct {
	Each   time.Duration // how long a case runs in each round; default 1 s, and see [Runner.Run]
	Repeat int           // rounds; default 1, or 5 if the options compare
	Goal   tune.Goal     // what to tune for
	// Ramp is how long each case runs before it is measured; negative means not at all. Default: a tenth of Each, at most 2 s.
	Ramp time.Duration
	// Interval, if positive, makes [Runner.Measure] a long run, which also reports the figures of each interval.
	Interval time.Duration
	// Announce is called once before anything is measured, with what will be done and about how long it takes. It may be nil.
	Announce func(what string, length time.Duration)
	// Progress is called often with what is being done. It may be nil.
	Progress func(what string)
}

// setUpGuess is about how long it takes to set up a case and to remove it.
const setUpGuess = 150 * time.Millisecond

// Measure runs the cases that [Select] returns, and does not tune. If ctx ends or a case fails, it returns the finished rounds and
// the intervals together with the error. In a long run, the cases keep only their last few segments.
func (r *Runner) Measure(ctx context.Context, o *Options, patterns ...string) (*Report, error) {
	opts := *o
	opts.long = r.Interval > 0
	rep, space := newReport(&opts)
	defer rep.checkDevices()
	plan, err := r.plan(rep, &opts, space, patterns)
	if err != nil {
		return rep, err
	}
	variants := 0
	for _, c := range plan {
		variants += len(c.trials)
	}
	r.announce(words.Count(int64(variants), "variant")+" in "+words.Count(int64(plan[0].rounds), "round"), plan, 0)
	return rep, rep.measure(ctx, plan, opts.Compares() || r.Repeat > 1)
}

// newReport also fits the default size of a segment to the free space.
func newReport(o *Options) (*Report, room) {
	rep, space := &Report{Began: time.Now().UTC().Format(time.RFC3339)}, roomOf(o.Dirs)
	for _, dir := range o.Dirs {
		if h := HostOf(dir); !slices.Contains(rep.Hosts, h) {
			rep.Hosts = append(rep.Hosts, h)
		}
	}
	var why string
	o.segment, why = space.segment()
	if why != "" && o.Values["segment-size"] == nil {
		rep.Warnings = append(rep.Warnings, why)
	}
	return rep, space
}

// plan returns a comparison for each family among the chosen cases.
func (r *Runner) plan(rep *Report, o *Options, space room, patterns []string) (plan []*comparison, err error) {
	cases, err := Select(o, patterns...)
	if err != nil {
		return nil, err
	}
	rounds := max(r.Repeat, 1)
	if r.Repeat == 0 && o.Compares() && !o.long {
		rounds = 5
	}
	for _, group := range byFamily(cases, func(c Case) Case { return c }) {
		c, err := r.newComparison(rep, group, space, cmp.Or(r.Each, time.Second), rounds)
		if err != nil {
			return nil, err
		}
		plan = append(plan, c)
	}
	return plan, nil
}

func (r *Runner) newComparison(rep *Report, cases []Case, space room, each time.Duration, rounds int) (c *comparison, err error) {
	c = &comparison{length: each, interval: r.Interval, ramp: max(cmp.Or(r.Ramp, min(each/10, 2*time.Second)), 0), rounds: rounds, show: r.show}
	c.report = func(x Result) {
		rep.Intervals = append(rep.Intervals, x)
		r.show(fmt.Sprintf("%s, p99 %s", tune.PerSecond(x.Rate), tune.Percentile(x.P99)))
	}
	for _, x := range cases {
		c.trials = append(c.trials, &trial{Case: x})
	}
	c.room, err = space.forLogs(cases)
	return c, err
}

func (r *Runner) show(what string) {
	if r.Progress != nil {
		r.Progress(what)
	}
}

func (r *Runner) announce(what string, plan []*comparison, length time.Duration) {
	for _, c := range plan {
		length += time.Duration(c.rounds*len(c.trials)) * (c.ramp + c.length + setUpGuess)
	}
	if r.Announce != nil {
		r.Announce(what, length)
	}
}

func (r *Report) measure(ctx context.Context, plan []*comparison, compares bool) error {
	for _, c := range plan {
		results, refused, err := c.measure(ctx)
		if compares && len(results) > 1 {
			compare(results)
		}
		r.Results = slices.Concat(r.Results, results, refused)
		if err != nil && len(results) > 0 {
			r.Warnings = append(r.Warnings, fmt.Sprintf("the run ended after %d of %d rounds", len(results[0].Rates), c.rounds))
		}
		if err != nil {
			return err
		}
	}
	if len(measured(r.Results)) == 0 {
		return errors.New("none of the chosen cases can run here: " + r.Results[0].Refused)
	}
	return nil
}

func (r *Report) checkDevices() {
	for _, h := range r.Hosts {
		there := slices.DeleteFunc(slices.Clone(r.Results), func(x Result) bool { return x.Dir != h.Dir })
		r.Warnings = append(r.Warnings, DeviceWarnings(there, h)...)
	}
}
