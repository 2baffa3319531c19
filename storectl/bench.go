package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/bench"
)

type benchFlags struct {
	options bench.Options
	each    time.Duration
	html    string
	quiet   bool
}

func (a *app) bench() *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "bench DIR [--each 300ms] [--html FILE]",
		Short: "Measure a disk and recommend settings for it",
		Long: `Measure this machine and the disk that holds DIR, and recommend settings.

DIR must exist. The benchmark writes to temporary folders in DIR and removes them afterwards. It
needs about 2 GB, or more with a longer --each. Other load on the machine affects the figures; a
longer --each makes them steadier.

With --json the lines are {"result":{…}}, {"advice":{…}} and {"host":{…}}. Times are in ns.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return a.runBench(cmd.Context(), args[0], &f) },
	}
	cmd.Flags().DurationVar(&f.each, "each", 300*time.Millisecond, "how long each case runs")
	cmd.Flags().Int64Var(&f.options.SegmentSize, "segment-size", 64<<20, "segment size in bytes")
	cmd.Flags().IntSliceVar(&f.options.Pages, "pages", nil, "pages of 4096 bytes that a ranged sync covers (default 1,4,16,64,256)")
	cmd.Flags().BoolVar(&f.options.Wide, "wide", false, "more body sizes, writers and queues")
	cmd.Flags().StringVar(&f.html, "html", "", "write an HTML report with plots to this file")
	cmd.Flags().BoolVar(&f.quiet, "quiet", false, "hide the progress bar")
	return a.withWorkload(cmd, &f.options)
}

func (f *benchFlags) validate(dir string) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return errors.Join(fmt.Errorf("%s is not a directory", dir), err)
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

func (a *app) runBench(ctx context.Context, dir string, f *benchFlags) error {
	if err := errors.Join(f.validate(dir), a.unused(dir, nil)); err != nil {
		return err
	}
	progress := a.errOut
	if f.quiet || a.json {
		progress = io.Discard
	}
	bar := progressbar.NewOptions(len(bench.Cases(&f.options)), progressbar.OptionSetWriter(progress), progressbar.OptionSetWidth(20),
		progressbar.OptionShowCount(), progressbar.OptionClearOnFinish(), progressbar.OptionSetPredictTime(true))
	r := bench.Runner{
		Dir: dir, Each: f.each,
		Before: func(c *bench.Case) { bar.Describe(fmt.Sprintf("%-60.60s", c.Name)) },
		After:  func(*bench.Result) { _ = bar.Add(1) }, // a drawing error does not matter
	}
	report, err := r.Run(ctx, &f.options)
	_ = bar.Finish()
	if err == nil && f.html != "" {
		err = writePage(f.html, report)
	}
	return errors.Join(err, a.benchReport(report))
}

func writePage(name string, r *bench.Report) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(r.WriteHTML(f), f.Close())
}

// benchReport prints the host, the results and the advice.
func (a *app) benchReport(r *bench.Report) error {
	if a.json {
		if err := a.line(map[string]any{"host": r.Host, "began": r.Began, "segmentSize": r.Segment}); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(a.out, "cpu: %s, %d cores\n", printable(r.Host.CPU), r.Host.Cores)
		for _, l := range r.Host.Lines() {
			fmt.Fprintf(a.out, "%s: %s\n", l[0], printable(l[1]))
		}
		fmt.Fprintf(a.out, "segment: %d\n\n", r.Segment)
	}
	t := a.table(column{"case", 60}, column{"ops/s", -12}, column{"MB/s", -8}, column{"p50", -10}, column{"p99", -10}, column{"p999", -10}, column{"syncs/op", -8})
	for _, x := range r.Results {
		err := t.row(map[string]any{"result": x}, x.Name, fmt.Sprintf("%.0f", x.Rate), fmt.Sprintf("%.1f", x.Bytes/1e6), x.P50, x.P99, x.P999, fmt.Sprintf("%.3g", x.Syncs))
		if err != nil {
			return err
		}
	}
	if !a.json && len(r.Advice) > 0 {
		fmt.Fprintln(a.out, "\nadvice")
	}
	for _, x := range r.Advice {
		if a.json {
			if err := a.line(map[string]any{"advice": x}); err != nil {
				return err
			}
			continue
		}
		fmt.Fprintf(a.out, "  %s: %s\n    %s\n", x.Setting, x.Value, x.Why)
	}
	return nil
}
