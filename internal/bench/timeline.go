package bench

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// plotSize is the width and height of a plot in its own units. The page stretches them, and y grows downwards.
const plotSize = 1000

// timeline is the long run of one case, laid out as two plots over time.
type timeline struct {
	Name, Summary         string
	Seconds, Rates, Times []tune.Tick
	Rate, P50, P99        string // SVG paths
}

func (r *Report) timelines() []timeline {
	var all []timeline
	for rest := r.Intervals; len(rest) > 0; {
		n := slices.IndexFunc(rest, func(x Result) bool { return x.Name != rest[0].Name })
		if n < 0 {
			n = len(rest)
		}
		all, rest = append(all, newTimeline(rest[:n])), rest[n:]
	}
	return all
}

func newTimeline(intervals []Result) timeline {
	t := timeline{Name: intervals[0].Name, Summary: summarize(intervals)}
	length := max(intervals[len(intervals)-1].End, 1e-3)
	x := func(seconds float64) float64 { return plotSize * seconds / length }
	step := timeStep(length)
	for at := time.Duration(0); at.Seconds() <= length; at += step {
		t.Seconds = append(t.Seconds, tune.Tick{At: int(x(at.Seconds())), Label: shortClock(at)})
	}

	fastest, least, most := 1.0, time.Duration(math.MaxInt64), time.Duration(0)
	for _, in := range intervals {
		fastest = max(fastest, in.Rate)
		if in.P50 > 0 {
			least, most = min(least, in.P50), max(most, in.P50, in.P99)
		}
	}
	rateStep := max(roundUp(fastest/5), 1)
	top := rateStep * math.Ceil(fastest/rateStep)
	rateY := func(rate float64) float64 { return plotSize * (1 - rate/top) }
	for rate := 0.0; rate <= top; rate += rateStep {
		t.Rates = append(t.Rates, tune.Tick{At: int(rateY(rate)), Label: tune.RateLabel(rate)})
	}
	t.Rate = stairs(intervals, x, func(in Result) (float64, bool) { return rateY(in.Rate), true })
	if most == 0 {
		return t
	}

	low, high := math.Floor(math.Log10(float64(least))), math.Floor(math.Log10(float64(most)))+1
	timeY := func(d time.Duration) float64 { return plotSize * (high - math.Log10(float64(d))) / (high - low) }
	for e := int(low); e <= int(high); e++ {
		d := time.Duration(math.Pow10(e))
		t.Times = append(t.Times, tune.Tick{At: int(math.Round(timeY(d))), Label: d.String()})
	}
	t.P50 = stairs(intervals, x, func(in Result) (float64, bool) { return timeY(in.P50), in.P50 > 0 })
	t.P99 = stairs(intervals, x, func(in Result) (float64, bool) { return timeY(in.P99), in.P99 > 0 })
	return t
}

// stairs returns a path with a level piece for each interval. It has a gap where the figure is unknown.
func stairs(intervals []Result, x func(float64) float64, y func(Result) (at float64, known bool)) string {
	var path strings.Builder
	joined := false
	for _, in := range intervals {
		at, known := y(in)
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
