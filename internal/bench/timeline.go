package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// timeline is the long run of one case.
type timeline struct {
	Name, Summary string
	Plots         []plot
	table         table
}

func (r *Report) timelines() (all []timeline) {
	for rest := r.Intervals; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].End > rest[n-1].End {
			n++
		}
		all, rest = append(all, r.newTimeline(rest[:n])), rest[n:]
	}
	return all
}

func (r *Report) newTimeline(intervals []Result) timeline {
	length := max(intervals[len(intervals)-1].End, 1e-3)
	x := func(seconds float64) float64 { return plotSize * seconds / length }
	var seconds []tune.Tick
	for at, step := time.Duration(0), timeStep(length); at.Seconds() <= length; at += step {
		seconds = append(seconds, tune.Tick{At: int(x(at.Seconds())), Label: shortClock(at)})
	}
	t := timeline{Name: r.title(intervals[0]), Summary: summarize(intervals), table: intervalTable(intervals)}
	rates := linearAxis(figuresOf(intervals, rateOf))
	t.Plots = []plot{{"rate over time", rates.ticks, seconds, []line{{"operations a second", stairs(intervals, x, rates, rateOf)}}}}
	if known := slices.Concat(figuresOf(intervals, p50Of), figuresOf(intervals, p99Of)); len(known) > 0 {
		times := logAxis(known, timeLabel)
		lines := []line{{"p99", stairs(intervals, x, times, p99Of)}, {"p50", stairs(intervals, x, times, p50Of)}}
		t.Plots = append(t.Plots, plot{"latency over time", times.ticks, seconds, lines})
	}
	return t
}

// intervalTable has bars that plot the rate and the p99 over time.
func intervalTable(intervals []Result) table {
	const width = 20
	fastest, slowest := 1.0, time.Duration(1)
	for _, x := range intervals {
		fastest, slowest = max(fastest, x.Rate), max(slowest, x.P99)
	}
	bar := func(share float64) string { return strings.Repeat("#", int(width*share+0.5)) }
	t := table{Rows: [][]string{{"second", "MB/s", "ops/s", "", "p50", "max", "p99", ""}}}
	for _, x := range intervals {
		t.Rows = append(t.Rows, []string{
			fmt.Sprintf("%.2f", x.End), digits(x.Rate * float64(x.Bytes) / 1e6), fmt.Sprintf("%.0f", x.Rate), bar(x.Rate / fastest),
			tune.Percentile(x.P50), tune.Percentile(x.Max), tune.Percentile(x.P99), bar(float64(x.P99) / float64(slowest)),
		})
	}
	return t
}

// stairs returns a path with a level piece for each interval. It has a gap where the figure is unknown.
func stairs(intervals []Result, x func(float64) float64, y axis, figure func(Result) float64) string {
	var path strings.Builder
	joined := false
	for _, in := range intervals {
		at, known := y.at(figure(in)), !math.IsNaN(figure(in))
		switch {
		case known && joined:
			fmt.Fprintf(&path, "V%.1fH%.1f", at, x(in.End))
		case known:
			fmt.Fprintf(&path, "M%.1f %.1fH%.1f", x(max(in.End-in.Seconds, 0)), at, x(in.End))
		}
		joined = known
	}
	return path.String()
}

// summarize compares the start of a run with its end.
func summarize(intervals []Result) string {
	n := max(len(intervals)/10, 1)
	mean := func(part []Result) (rate string, length time.Duration) {
		var ops, seconds float64
		for _, in := range part {
			ops, seconds = ops+float64(in.Ops), seconds+in.Seconds
		}
		return tune.PerSecond(ops / max(seconds, 1e-9)), tune.Rounded(time.Duration(seconds * float64(time.Second)))
	}
	first, firstLength := mean(intervals[:n])
	last, lastLength := mean(intervals[len(intervals)-n:])
	text := fmt.Sprintf("The rate was %s in the first %v, and %s in the last %v.", first, firstLength, last, lastLength)
	var worst Result
	unknown := 0
	for _, in := range intervals {
		if in.P99 > worst.P99 {
			worst = in
		}
		if in.P99 == 0 {
			unknown++
		}
	}
	if worst.P99 > 0 {
		text += fmt.Sprintf(" The highest p99 was %v, at %.2f s.", tune.Rounded(worst.P99), worst.End)
	}
	if unknown > 0 {
		text += fmt.Sprintf(" In %d of %d intervals, the steps were too few for a p99; a longer --interval has more.", unknown, len(intervals))
	}
	return text
}

// roundUp returns the least number from x on that is 1, 2 or 5 times a power of ten.
func roundUp(x float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(x)))
	for _, times := range []float64{1, 2, 5} {
		if times*unit >= x {
			return times * unit
		}
	}
	return 10 * unit
}

// timeStep returns a round distance for at most seven labels on an axis of so many seconds.
func timeStep(seconds float64) time.Duration {
	least := seconds / 6.5 // a run ends a little after its time
	for _, unit := range []time.Duration{time.Hour, time.Minute} {
		if least > unit.Seconds()/3 {
			return time.Duration(max(roundUp(least/unit.Seconds()), 0.5) * float64(unit))
		}
	}
	return time.Duration(roundUp(least * float64(time.Second)))
}

// shortClock formats 5m0s as 5m, and 1h0m0s as 1h.
func shortClock(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
