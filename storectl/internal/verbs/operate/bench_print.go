package operate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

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
	printIntervals(a, r.Intervals)
	t := a.Table(cli.Left("case", 60), cli.Right("ops/s", 12), cli.Right("MB/s", 8), cli.Right("p50", 10),
		cli.Right("p99", 10), cli.Right("p999", 10), cli.Right("syncs/op", 8))
	for _, x := range r.Results {
		if x.Refused != "" && !a.JSON {
			continue // a warning names it
		}
		t.Add(map[string]any{"result": x}, x.Name, fmt.Sprintf("%.0f", x.Rate), x.Megabytes(),
			percentile(x.P50), percentile(x.P99), percentile(x.P999), x.SyncsPerOp())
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

// printIntervals prints a table for each case of a long run. Its bars plot the rate and the p99 over time.
func printIntervals(a *cli.App, intervals []bench.Result) {
	const width = 20
	fastest, slowest := map[string]float64{}, map[string]float64{}
	for _, x := range intervals {
		fastest[x.Name], slowest[x.Name] = max(fastest[x.Name], x.Rate), max(slowest[x.Name], float64(x.P99))
	}
	bar := func(value, most float64) string { return strings.Repeat("#", int(width*value/max(most, 1)+0.5)) }
	var t *cli.Table
	for i, x := range intervals {
		if i == 0 || x.Name != intervals[i-1].Name {
			t = a.Table(cli.Right("second", 9), cli.Right("MB/s", 8), cli.Right("ops/s", 10), cli.Left("", width),
				cli.Right("p50", 10), cli.Right("p99", 10), cli.Left("", width))
			if !a.JSON {
				fmt.Fprintf(a.Out, "Intervals of %s\n", x.Name)
			}
		}
		t.Add(map[string]any{"interval": x}, fmt.Sprintf("%.2f", x.End), x.Megabytes(), fmt.Sprintf("%.0f", x.Rate),
			bar(x.Rate, fastest[x.Name]), percentile(x.P50), percentile(x.P99), bar(float64(x.P99), slowest[x.Name]))
		isLast := i == len(intervals)-1 || x.Name != intervals[i+1].Name
		if isLast && !a.JSON {
			fmt.Fprintln(a.Out)
		}
	}
}

// percentile drops the digits that would not fit a column. It returns a dash if the samples were too few.
func percentile(d time.Duration) string {
	switch {
	case d == 0:
		return "-"
	case d >= time.Second:
		return d.Round(time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(time.Microsecond).String()
	}
	return d.String()
}

// saveReport does nothing if the name is empty.
func saveReport(name string, write func(io.Writer) error) error {
	if name == "" {
		return nil
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
