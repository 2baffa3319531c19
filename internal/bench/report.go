package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

// Report holds the results of a run.
type Report struct {
	Host    Host     `json:"host"`
	Began   string   `json:"began"` // RFC 3339, UTC
	Segment int64    `json:"segmentSize"`
	Results []Result `json:"results"`
	Advice  []Advice `json:"advice"` // empty if the figures cannot carry any
	// Intervals holds the figures of a long run over time, case after case. Their syncs are not counted.
	Intervals []Result `json:"intervals,omitempty"`
	// Tuning is nil after [Runner.Measure], or if the run ended early.
	Tuning *tune.Result `json:"tuning,omitempty"`
	// Warnings say which figures not to trust, and why.
	Warnings []string `json:"warnings,omitempty"`
}

// Runner runs cases one after the other. Each gets a directory of its own, which is removed afterwards.
type Runner struct {
	Dir  string        // on the disk to measure; it must exist
	Each time.Duration // how long each case runs
	Goal tune.Goal     // what to tune for
	// Ramp is how long each case runs before it is measured; negative means not at all. Default: a tenth of Each, at most 2 s.
	Ramp time.Duration
	// Interval, if positive, makes [Runner.Measure] a long run, which also reports the figures of each interval.
	Interval time.Duration
	// Before is called before each case. It may be nil.
	Before func(c *Case)
	// Progress is called before each run of the tuning, and after each interval. It may be nil.
	Progress func(what string)
}

// Run runs all cases, and then tunes as [Runner.Tune] does. On a very slow disk it skips cases, with a warning. If ctx ends,
// it returns the results so far together with the context's error.
func (r *Runner) Run(ctx context.Context, o *Options) (*Report, error) {
	return r.run(ctx, o, Cases(o))
}

// Measure runs the cases that [Select] returns, and does not tune. If ctx ends or a case fails, it returns the results and
// intervals so far together with the error. In a long run, the cases keep only about their last dozen segments.
func (r *Runner) Measure(ctx context.Context, o *Options, patterns ...string) (*Report, error) {
	opts := o.withDefaults()
	opts.long = r.Interval > 0
	rep := r.newReport(&opts)
	cases, err := Select(&opts, patterns...)
	if err == nil && opts.long {
		err = checkLongRun(cases)
	}
	if err != nil {
		return rep, err
	}
	return rep, r.measure(ctx, rep, cases, r.Interval, !opts.Quick || len(patterns) > 0)
}

func (r *Runner) newReport(o *Options) *Report {
	return &Report{Host: HostOf(r.Dir), Began: time.Now().UTC().Format(time.RFC3339), Segment: o.SegmentSize}
}

func (r *Runner) run(ctx context.Context, o *Options, cases []Case) (*Report, error) {
	opts := o.withDefaults()
	rep := r.newReport(&opts)
	if err := r.Goal.Check(); err != nil {
		return rep, err
	}
	err := r.measure(ctx, rep, cases, 0, !opts.Quick)
	if err != nil {
		return rep, err
	}
	tuning, err := tune.Run(ctx, tune.Config{
		Goal: r.Goal, Dir: r.Dir, Profile: cmp.Or(opts.Workload, workload.Default()), SegmentSize: opts.SegmentSize, Unit: r.Each, Progress: r.Progress,
	})
	if err == nil {
		rep.addTuning(tuning)
	}
	return rep, err
}

// setupTime is what all cases together may take beyond their own time, under [Options].Quick.
const setupTime = 30 * time.Second

func (r *Runner) measure(ctx context.Context, rep *Report, cases []Case, interval time.Duration, all bool) error {
	defer func() { rep.Warnings = append(rep.Warnings, DeviceWarnings(rep.Results, rep.Host)...) }()
	t := timing{ramp: max(cmp.Or(r.Ramp, defaultRamp(r.Each)), 0), length: r.Each, interval: interval}
	t.report = func(x Result) {
		rep.Intervals = append(rep.Intervals, x)
		if r.Progress != nil {
			r.Progress(fmt.Sprintf("%.0f of %.0f s: %s, p99 %s", x.End, r.Each.Seconds(), tune.PerSecond(x.Rate), tune.Percentile(x.P99)))
		}
	}
	start, limit := time.Now(), time.Duration(len(cases))*(t.ramp+t.length)*5/4+setupTime
	for i, c := range cases {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !all && time.Since(start) > limit {
			rep.Warnings = append(rep.Warnings, fmt.Sprintf("the last %d cases were skipped after %v: the disk is slow or busy", len(cases)-i, tune.Rounded(limit)))
			break
		}
		if r.Before != nil {
			r.Before(&c)
		}
		res, err := r.one(ctx, &c, t)
		if err = cmp.Or(err, ctx.Err()); err != nil { // an interrupted case has no figures
			return err
		}
		rep.Results = append(rep.Results, res)
	}
	return nil
}

func (r *Runner) one(ctx context.Context, c *Case, t timing) (res Result, err error) {
	dir, err := os.MkdirTemp(r.Dir, "storectl-bench-")
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	return c.measure(ctx, dir, t)
}
