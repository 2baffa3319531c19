package tune

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"time"
)

// Plot places latency against rate. The rate is linear from 0, latency is logarithmic, and y grows downwards.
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

// Dot is the place of a run.
type Dot struct {
	X, P50, P99 int
	Met         bool
}

// decades returns the powers of ten of nanoseconds between which the latencies and the limit lie.
func (v *View) decades() (low, high int) {
	least, most := v.Limit, v.Limit
	for _, p := range v.Points {
		least, most = min(least, p.P50), max(most, p.P99)
	}
	return int(logTime(least)), int(logTime(most)) + 1
}

func logTime(d time.Duration) float64 { return math.Log10(float64(max(d, time.Microsecond)) + 0.5) }

// Plot returns coordinates from 0 to width and height, inclusive.
func (v *View) Plot(width, height int) Plot {
	const parts = 4
	top := float64(parts)
	for _, p := range v.Points {
		top = max(top, p.Rate)
	}
	digit := math.Pow10(int(math.Log10(top / parts)))
	top = math.Ceil(2*top/parts/digit) / 2 * digit * parts
	low, high := v.decades()
	y := func(d time.Duration) int {
		return int(math.Round(float64(height) * (float64(high) - logTime(d)) / float64(high-low)))
	}
	plot := Plot{Limit: y(v.Limit)}
	for i := range parts + 1 {
		plot.Rates = append(plot.Rates, Tick{width * i / parts, PerSecond(top * float64(i) / parts)})
	}
	for e := low; e <= high; e++ {
		d := time.Duration(math.Pow10(e))
		plot.Times = append(plot.Times, Tick{y(d), d.String()})
	}
	for _, p := range v.Points {
		plot.Dots = append(plot.Dots, Dot{int(math.Round(float64(width) * p.Rate / top)), y(p.P50), y(p.P99), p.Missed == ""})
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
		if rows[d.P99][d.X] = 'x'; d.Met {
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
