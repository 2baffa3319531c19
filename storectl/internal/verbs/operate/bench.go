package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

type benchFlags struct {
	caseFlags
	trafficFlags
	all       bool
	options   bench.Options
	each      time.Duration
	html, csv string
	quiet     bool
	goal      tune.Goal
}

func benchVerb(a *cli.App) *cobra.Command {
	f := benchFlags{options: bench.Options{Values: bench.Values{}}}
	cmd := &cobra.Command{
		Use:   "bench DIR... [--case put] [--writers 1,32,256] [--html FILE]",
		Short: "Measure a disk, and compare settings and disks",
		Long: `Measure the disk that holds DIR, or compare settings and disks side by side.

The default run takes about a minute. It tells what durable puts cost, and what SyncInterval would
gain and risk. Then it finds the highest rate at which puts keep --p99 while consumers catch up from
the disk. It ends with a rocketstore.Options literal and lines for broker.conf.

A list of values, or several folders, is a comparison instead. Its variants run in turns. The table
has the median, the spread and the ratio to the first variant, and tells a difference from noise.
--case takes put (the default), transaction, query, get, append, sync, read, recovery or device.
It also takes a regular expression for the names of --list --all.

--for is a long run, which shows rate and p99 over time. Ctrl-C keeps the finished rounds and intervals.

DIR must exist. The bench writes to temporary folders in DIR and removes them afterwards. A dash
stands for a figure that was not counted, or for a percentile from too few samples.

With --json each variant is one object, with dir, body, writers, sync, rate and more. Times are in
ns, or null. --for adds {"interval":{…}}, and the default run {"answer":{…}} and {"tuning":{…}}.
Hosts and warnings go to standard error.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if f.list {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			given := cmd.Flags().Changed
			f.options.Dirs = args
			if err := cmp.Or(checkCombination(given), f.readTimes(given), f.readGoal(given)); err != nil {
				return err
			}
			if f.list {
				return listCases(a, &f)
			}
			for _, dir := range args {
				if err := f.checkTraffic(cmd, dir); err != nil {
					return err
				}
			}
			if err := f.chooseWorkload(cmd.Context(), a); err != nil || f.save != "" {
				return err
			}
			return runBench(cmd.Context(), a, &f)
		},
	}
	f.options.Values.DefineFlags(func(name, usage string, add func(string) error) {
		cmd.Flags().Var(flags.Collector(add), name, usage)
	})
	cmd.Flags().DurationVar(&f.each, "each", 0, "how long a case runs in a round (default 1s); the default run takes 200 times as long (default 300ms)")
	cmd.Flags().BoolVar(&f.all, "all", false, "measure the full table of cases")
	cmd.Flags().StringVar(&f.html, "html", "", "write an HTML report with plots to this file")
	cmd.Flags().BoolVar(&f.quiet, "quiet", false, "hide the expected time and the progress")
	cmd.Flags().DurationVar(&f.goal.Limit, "p99", 5*time.Millisecond, "limit for the 99th percentile of a put's latency")
	cmd.Flags().IntVar(&f.goal.Consumers, "consumers", 0, "consumers that catch up from the disk (default: the workload's lagging groups, or 2)")
	cmd.Flags().Float64Var(&f.goal.Rate, "rate", 0, "measure this many messages a second instead of searching")
	cmd.Flags().StringVar(&f.csv, "csv", "", "write a row for each case, or with --for for each interval, to this file")
	f.addCaseFlags(cmd)
	f.addTrafficFlags(cmd)
	return cmd
}

// tunes reports whether this is the default run.
func (f *benchFlags) tunes() bool { return len(f.cases) == 0 && f.repeat == 0 && f.options.Tunes() }

// patterns returns the cases to measure; none stands for all.
func (f *benchFlags) patterns() []string {
	if len(f.cases) == 0 && !f.all {
		return []string{"put"}
	}
	return f.cases
}

func (f *benchFlags) readGoal(given func(flag string) bool) error {
	for _, flag := range []string{"p99", "consumers", "rate"} {
		if given(flag) && !f.tunes() {
			return fmt.Errorf("--%s belongs to the default run, which takes one folder, single values, and no --case, --for, --repeat, --write or --prealloc", flag)
		}
	}
	switch {
	case f.goal.Limit <= 0:
		return fmt.Errorf("--p99 is %v: it must be positive", f.goal.Limit)
	case f.goal.Consumers < 0:
		return fmt.Errorf("--consumers is %d: it must be 0 or more", f.goal.Consumers)
	case given("each") && f.each <= 0:
		return fmt.Errorf("--each is %v: it must be positive", f.each)
	}
	if given("consumers") && f.goal.Consumers == 0 {
		f.goal.Consumers = -1
	}
	return nil
}

func (f *benchFlags) validate(a *cli.App) error {
	for _, dir := range f.options.Dirs {
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			return errors.Join(fmt.Errorf("%s is not a directory: name an existing one on the disk to measure", dir), err)
		}
		if err := stores.CheckUnused(a, dir, &rocketstore.Options{}); err != nil {
			return err
		}
	}
	for _, file := range [][2]string{{"--html", f.html}, {"--csv", f.csv}} {
		flag, name := file[0], file[1]
		if strings.HasPrefix(name, "--") {
			return fmt.Errorf("%s needs the name of a file, but the flag %s follows it", flag, name)
		}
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
	return nil
}

func runBench(ctx context.Context, a *cli.App, f *benchFlags) (err error) {
	if err := f.validate(a); err != nil {
		return err
	}
	r := &bench.Runner{Each: cmp.Or(f.length, f.each), Repeat: f.repeat, Ramp: f.ramp, Interval: f.interval, Goal: f.goal}
	progress := &benchProgress{app: a}
	if !f.quiet {
		r.Announce, r.Progress = progress.announce, progress.show
	}
	var report *bench.Report
	if f.tunes() {
		report, err = r.Run(ctx, &f.options, f.all)
	} else {
		report, err = r.Measure(ctx, &f.options, f.patterns()...)
	}
	progress.clear()
	if len(report.Results)+len(report.Intervals) == 0 {
		return err
	}
	return errors.Join(err, saveReport(f.html, report.WriteHTML), saveReport(f.csv, report.WriteCSV), benchReport(a, report))
}
