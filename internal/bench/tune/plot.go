package tune

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"time"
)

// Plot places latency against rate. Both axes are logarithmic, and y grows downwards.
type Plot struct {
	Rates, Times []Tick
	Limit        int // y
	Dots         []Dot
}

// Tick is a label on an axis.
type Tick struct {
	At    int
	Label string
}

// Dot is the place of a run. A run with too few puts for a p99 has none.
type Dot struct {
	X, P50, P99 int
	Met         bool
}

// decades returns the powers of ten of nanoseconds between which the latencies and the limit lie.
func (v *View) decades() (low, high int) {
	least, most := v.Limit, v.Limit
	for _, p := range v.Points {
		if p.P99 > 0 {
			least, most = min(least, p.P50), max(most, p.P99)
		}
	}
	return int(logTime(least)), int(logTime(most)) + 1
}

func logTime(d time.Duration) float64 { return math.Log10(float64(max(d, time.Microsecond)) + 0.5) }

// Plot returns coordinates from 0 to width and height, inclusive.
func (v *View) Plot(width, height int) Plot {
	left, right := int(math.Log10(v.Points[0].Rate)), int(math.Log10(v.Points[len(v.Points)-1].Rate))+1
	x := func(rate float64) int {
		return int(math.Round(float64(width) * (math.Log10(rate) - float64(left)) / float64(right-left)))
	}
	low, high := v.decades()
	y := func(d time.Duration) int {
		return int(math.Round(float64(height) * (float64(high) - logTime(d)) / float64(high-low)))
	}
	plot := Plot{Limit: y(v.Limit)}
	for e := left; e <= right; e++ {
		for _, times := range []float64{1, 3} {
			rate := times * math.Pow10(e)
			roomBetweenPowers := e < right && right-left <= 3
			if times == 1 || roomBetweenPowers {
				plot.Rates = append(plot.Rates, Tick{x(rate), RateLabel(rate)})
			}
		}
	}
	for e := low; e <= high; e++ {
		d := time.Duration(math.Pow10(e))
		plot.Times = append(plot.Times, Tick{y(d), d.String()})
	}
	for _, p := range v.Points {
		if p.P99 > 0 {
			plot.Dots = append(plot.Dots, Dot{x(p.Rate), y(p.P50), y(p.P99), p.Missed == ""})
		}
	}
	return plot
}

func (v *View) textPlot() string {
	const width, rowsPerDecade = 64, 3
	low, high := v.decades()
	rows := make([][]byte, (high-low)*rowsPerDecade+1)
	labels := make([]string, len(rows))
	plot := v.Plot(width, len(rows)-1)
	for i := range rows {
		rows[i] = bytes.Repeat([]byte(" "), width+1)
	}
	rows[plot.Limit] = fmt.Appendf(nil, "%s limit %v", strings.Repeat("-", width+1), v.Limit)
	for _, t := range plot.Times {
		labels[t.At] = t.Label
	}
	for _, d := range plot.Dots {
		rows[d.P50][d.X] = '.'
	}
	for _, d := range plot.Dots {
		rows[d.P99][d.X] = 'x'
		if d.Met {
			rows[d.P99][d.X] = 'o'
		}
	}
	var b, axis strings.Builder
	for i, row := range rows {
		fmt.Fprintf(&b, "%8s |%s\n", labels[i], bytes.TrimRight(row, " "))
	}
	for _, t := range plot.Rates {
		fmt.Fprintf(&axis, "%*s%s", t.At-axis.Len(), "", t.Label)
	}
	fmt.Fprintf(&b, "%10s%s\n%10s%s\n%10so p99, met   x p99, missed   . p50\n", "+", strings.Repeat("-", width+1), "", &axis, "")
	return b.String()
}
