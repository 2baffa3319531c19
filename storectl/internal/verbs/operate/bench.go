package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/bench"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

type benchFlags struct {
	all      bool
	options  bench.Options
	each     time.Duration
	html     string
	quiet    bool
	goal     bench.Goal
	sync     string
	tuneOnly bool
}

func benchVerb(a *cli.App) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "bench DIR [--each 300ms] [--html FILE]",
		Short: "Measure a disk and recommend settings for it",
		Long: `Measure this machine and the disk that holds DIR, and recommend settings. It takes about a minute.

After the basic cases it compares settings, and finds the highest rate at which puts keep --p99
while consumers catch up from the disk. It ends with a rocketstore.Options literal and lines for
broker.conf. The advice never changes the durability that --sync asks for.

DIR must exist. The benchmark writes to temporary folders in DIR and removes them afterwards. It
needs about 2 GB, or more with a longer --each. Other load on the machine affects the figures; a
longer --each makes them steadier.

With --json the lines are {"host":{…}}, {"result":{…}}, {"warning":"…"}, {"advice":{…}} and, last,
{"tuning":{…}}. Times are in ns.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.readGoal(cmd.Flags().Changed("consumers")); err != nil {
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
	cmd.Flags().StringVar(&f.sync, "sync", "interval", "durability to tune for: interval, or group to wait for the disk")
	cmd.Flags().DurationVar(&f.goal.Limit, "p99", 5*time.Millisecond, "limit for the 99th percentile of a put's latency")
	cmd.Flags().IntVar(&f.goal.Consumers, "consumers", 0, "consumers that catch up from the disk (default: the workload's lagging groups, or 2)")
	cmd.Flags().IntVar(&f.goal.Writers, "writers", 0, "puts that may be under way (default 1, or 64 with --sync group)")
	cmd.Flags().Float64Var(&f.goal.Rate, "rate", 0, "measure this many messages a second instead of searching")
	cmd.Flags().BoolVar(&f.tuneOnly, "tune-only", false, "skip the basic cases")
	return withWorkload(a, cmd, &f.options)
}

func (f *benchFlags) readGoal(consumersGiven bool) error {
	switch {
	case f.sync != "interval" && f.sync != "group":
		return fmt.Errorf("--sync is %q: it must be interval or group", f.sync)
	case f.goal.Limit <= 0:
		return fmt.Errorf("--p99 is %v: it must be positive", f.goal.Limit)
	case f.goal.Consumers < 0:
		return fmt.Errorf("--consumers is %d: it must be 0 or more", f.goal.Consumers)
	}
	if f.sync == "group" {
		f.goal.Sync = rocketstore.SyncGroup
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
	if _, err := os.Stat(filepath.Dir(f.html)); f.html != "" && err != nil {
		return fmt.Errorf("--html needs an existing directory: %w", err)
	}
	if f.each <= 0 || f.options.SegmentSize < 1<<20 {
		return fmt.Errorf("--each is %v and --segment-size is %d: they must be positive and at least %d, respectively", f.each, f.options.SegmentSize, 1<<20)
	}
	for _, n := range f.options.Pages {
		if n <= 0 || n > 1<<16 {
			return fmt.Errorf("--pages has %d: each value must be from 1 to %d", n, 1<<16)
		}
	}
	return nil
}

func runBench(ctx context.Context, a *cli.App, dir string, f *benchFlags) error {
	f.options.Quick = !f.all
	if err := errors.Join(f.validate(dir), stores.CheckUnused(a, dir, nil)); err != nil {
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
	begun, cases := 0, len(bench.Cases(&f.options))
	r := &bench.Runner{
		Dir: dir, Each: f.each, Goal: f.goal, Progress: show,
		Before: func(c *bench.Case) {
			begun++
			show(fmt.Sprintf("%d/%d %s", begun, cases, c.Name))
		},
	}
	measure := r.Run
	if f.tuneOnly {
		measure = r.Tune
	}
	report, err := measure(ctx, &f.options)
	_ = bar.Finish()
	if err != nil && len(report.Results) == 0 {
		return err
	}
	if err == nil && f.html != "" {
		err = writePage(f.html, report)
	}
	return errors.Join(err, benchReport(a, report))
}

// shortTime drops the digits that would not fit a column.
func shortTime(d time.Duration) time.Duration {
	switch {
	case d >= time.Second:
		return d.Round(time.Millisecond)
	case d >= time.Millisecond:
		return d.Round(time.Microsecond)
	}
	return d
}

func writePage(name string, r *bench.Report) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(r.WriteHTML(f), f.Close())
}

// benchReport prints the host, the results and the advice.
func benchReport(a *cli.App, r *bench.Report) error {
	if a.JSON {
		if err := a.Line(map[string]any{"host": r.Host, "began": r.Began, "segmentSize": r.Segment}); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(a.Out, "cpu: %s, %d cores\n", cli.Printable(r.Host.CPU), r.Host.Cores)
		for _, l := range r.Host.Lines() {
			fmt.Fprintf(a.Out, "%s: %s\n", l[0], cli.Printable(l[1]))
		}
		fmt.Fprintf(a.Out, "segment: %d\n\n", r.Segment)
	}
	t := a.Table(cli.Left("case", 60), cli.Right("ops/s", 12), cli.Right("MB/s", 8), cli.Right("p50", 10),
		cli.Right("p99", 10), cli.Right("p999", 10), cli.Right("syncs/op", 8))
	for _, x := range r.Results {
		if x.Refused != "" && !a.JSON {
			continue // a warning names it
		}
		err := t.Row(map[string]any{"result": x}, x.Name, fmt.Sprintf("%.0f", x.Rate), fmt.Sprintf("%.1f", x.Bytes/1e6),
			shortTime(x.P50), shortTime(x.P99), shortTime(x.P999), fmt.Sprintf("%.3g", x.Syncs))
		if err != nil {
			return err
		}
	}
	if !a.JSON {
		return r.WriteAdvice(a.Out)
	}
	var errs []error
	for _, w := range r.Warnings {
		errs = append(errs, a.Line(map[string]any{"warning": w}))
	}
	for _, x := range r.Advice {
		errs = append(errs, a.Line(map[string]any{"advice": x}))
	}
	if r.Tuning != nil {
		errs = append(errs, a.Line(map[string]any{"tuning": r.Tuning}))
	}
	return cmp.Or(errs...)
}
