package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

type benchFlags struct {
	caseFlags
	trafficFlags
	all      bool
	options  bench.Options
	each     time.Duration
	html     string
	csv      string
	quiet    bool
	goal     tune.Goal
	sync     string
	tuneOnly bool
}

func benchVerb(a *cli.App) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "bench DIR [--case PATTERN] [--each 300ms | --for 10m] [--html FILE]",
		Short: "Measure a disk and recommend settings for it",
		Long: `Measure this machine and the disk that holds DIR, and recommend settings. It takes about a minute.

After the basic cases it compares settings, and finds the highest rate at which puts keep --p99
while consumers catch up from the disk. It ends with a rocketstore.Options literal and lines for
broker.conf. Those puts wait for the disk, unless you give --sync interval. The advice never
changes that choice.

DIR must exist. The benchmark writes to temporary folders in DIR and removes them afterwards. It
needs about 2 GB, or more with a longer --each. Other load on the machine affects the figures; a
longer --each makes them steadier.

--case runs only some cases, and no tuning. --for is a long run, which shows rate and p99 over time:
used-up burst credits or a full write cache appear as a step. Ctrl-C keeps its intervals so far.

A dash stands for a figure that was not counted, or for a percentile from too few samples.

With --json the lines are {"host":{…}}, {"interval":{…}}, {"result":{…}}, {"warning":"…"},
{"advice":{…}} and, last, {"tuning":{…}}. Percentiles are in ns, as in CSV, or null.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if f.list && len(args) == 0 {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			given := cmd.Flags().Changed
			if err := cmp.Or(checkCombination(given), f.checkLists(), f.readTimes(given), f.readGoal(given("consumers"))); err != nil {
				return err
			}
			f.options.Quick = !f.all
			if f.list {
				return listCases(a, &f)
			}
			if err := f.checkTraffic(cmd, args[0]); err != nil {
				return err
			}
			if err := f.chooseWorkload(cmd.Context(), a); err != nil || f.save != "" {
				return err
			}
			return runBench(cmd.Context(), a, args[0], &f)
		},
	}
	cmd.Flags().DurationVar(&f.each, "each", 300*time.Millisecond, "how long each case runs; tuning takes about 135 times as long")
	cmd.Flags().Int64Var(&f.options.SegmentSize, "segment-size", 64<<20, "segment size in bytes")
	cmd.Flags().IntSliceVar(&f.options.Pages, "pages", nil, "pages of 4096 bytes that a ranged sync covers (default 1,4,16,64,256)")
	cmd.Flags().BoolVar(&f.all, "all", false, "add the cases that measure this library rather than the disk")
	cmd.Flags().BoolVar(&f.options.Wide, "wide", false, "more body sizes, writers and queues")
	cmd.Flags().StringVar(&f.html, "html", "", "write an HTML report with plots to this file")
	cmd.Flags().BoolVar(&f.quiet, "quiet", false, "hide the progress bar")
	cmd.Flags().StringVar(&f.sync, "sync", "group", "durability to tune for: group waits for the disk, interval does not")
	cmd.Flags().DurationVar(&f.goal.Limit, "p99", 5*time.Millisecond, "limit for the 99th percentile of a put's latency")
	cmd.Flags().IntVar(&f.goal.Consumers, "consumers", 0, "consumers that catch up from the disk (default: the workload's lagging groups, or 2)")
	cmd.Flags().IntVar(&f.goal.Writers, "writers", 0, "puts that may be under way (default 64, or 1 with --sync interval)")
	cmd.Flags().Float64Var(&f.goal.Rate, "rate", 0, "measure this many messages a second instead of searching")
	cmd.Flags().BoolVar(&f.tuneOnly, "tune-only", false, "skip the basic cases")
	cmd.Flags().StringVar(&f.csv, "csv", "", "write a row for each case, or with --for for each interval, to this file")
	f.addCaseFlags(cmd)
	f.addTrafficFlags(cmd)
	return cmd
}

func (f *benchFlags) readGoal(consumersGiven bool) error {
	switch {
	case f.sync != "interval" && f.sync != "group":
		return fmt.Errorf("--sync is %q: it must be group or interval", f.sync)
	case f.goal.Limit <= 0:
		return fmt.Errorf("--p99 is %v: it must be positive", f.goal.Limit)
	case f.goal.Consumers < 0:
		return fmt.Errorf("--consumers is %d: it must be 0 or more", f.goal.Consumers)
	}
	if f.sync == "interval" {
		f.goal.Sync = rocketstore.SyncInterval
	}
	if consumersGiven && f.goal.Consumers == 0 {
		f.goal.Consumers = -1
	}
	return nil
}

func (f *benchFlags) validate(dir string) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return errors.Join(fmt.Errorf("%s is not a directory", dir), err)
	}
	for _, file := range [][2]string{{"--html", f.html}, {"--csv", f.csv}} {
		flag, name := file[0], file[1]
		if _, err := os.Stat(filepath.Dir(name)); name != "" && err != nil {
			return fmt.Errorf("%s needs an existing directory: %w", flag, err)
		}
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			return fmt.Errorf("%s is the directory %s: name a file", flag, name)
		}
	}
	if f.csv != "" && filepath.Clean(f.csv) == filepath.Clean(f.html) {
		return fmt.Errorf("--html and --csv both name %s: give each its own file", f.csv)
	}
	if f.each <= 0 || f.options.SegmentSize < 1<<20 {
		return fmt.Errorf("--each is %v and --segment-size is %d: they must be positive and at least %d, respectively", f.each, f.options.SegmentSize, 1<<20)
	}
	return nil
}

func runBench(ctx context.Context, a *cli.App, dir string, f *benchFlags) error {
	if err := errors.Join(f.validate(dir), stores.CheckUnused(a, dir, &rocketstore.Options{})); err != nil {
		return err
	}
	cases, err := bench.Select(&f.options, f.cases...)
	if err != nil {
		return err
	}
	progress := a.Err
	if f.quiet || a.JSON || !a.ErrTerminal {
		progress = io.Discard
	}
	bar := progressbar.NewOptions(-1, progressbar.OptionSetWriter(progress), progressbar.OptionClearOnFinish(), progressbar.OptionSetSpinnerChangeInterval(0))
	show := func(what string) {
		bar.Describe(fmt.Sprintf("%-66.66s", what))
		_ = bar.Add(1) // a drawing error does not matter
	}
	begun := 0
	r := &bench.Runner{
		Dir: dir, Each: cmp.Or(f.length, f.each), Ramp: f.ramp, Interval: f.interval, Goal: f.goal, Progress: show,
		Before: func(c *bench.Case) {
			begun++
			show(fmt.Sprintf("%d/%d %s", begun, len(cases), c.Name))
		},
	}
	var report *bench.Report
	switch {
	case len(f.cases) > 0:
		report, err = r.Measure(ctx, &f.options, f.cases...)
	case f.tuneOnly:
		report, err = r.Tune(ctx, &f.options)
	default:
		report, err = r.Run(ctx, &f.options)
	}
	_ = bar.Finish()
	if err != nil && len(report.Results)+len(report.Intervals) == 0 {
		return err
	}
	if err == nil || len(report.Intervals) > 0 { // a long run is worth keeping, however it ends
		err = errors.Join(err, saveReport(f.html, report.WriteHTML), saveReport(f.csv, report.WriteCSV))
	}
	return errors.Join(err, benchReport(a, report), nothingMeasured(report, f.cases))
}

// nothingMeasured returns an error if this system has refused all chosen cases.
func nothingMeasured(r *bench.Report, patterns []string) error {
	measured := len(r.Intervals) > 0 || slices.ContainsFunc(r.Results, func(x bench.Result) bool { return x.Refused == "" })
	if len(patterns) == 0 || measured {
		return nil
	}
	return fmt.Errorf("none of the chosen cases can run here: %s; choose others with --case", r.Results[0].Refused)
}
