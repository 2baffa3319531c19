package tune

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/system"
)

// PerSecond formats a rate.
func PerSecond(rate float64) string {
	switch {
	case rate >= 1e6:
		return fmt.Sprintf("%.2f M/s", rate/1e6)
	case rate >= 1e3:
		return fmt.Sprintf("%.1f k/s", rate/1e3)
	}
	return fmt.Sprintf("%.0f/s", rate)
}

// RateLabel formats a round rate for an axis.
func RateLabel(rate float64) string {
	return strings.NewReplacer(".00 ", " ", ".0 ", " ").Replace(PerSecond(rate))
}

// Rounded keeps two or three digits of a time.
func Rounded(d time.Duration) time.Duration {
	for _, unit := range []time.Duration{time.Second, time.Millisecond, time.Microsecond} {
		if d >= 10*unit {
			return d.Round(unit)
		}
		if d >= unit {
			return d.Round(unit / 100)
		}
	}
	return d
}

// View is a result laid out for the terminal and for a page. The first row of a table names its columns.
type View struct {
	*Result
	Conditions          string
	Latency, Comparison [][]string
}

// NewView lays out a result.
func NewView(r *Result) *View {
	v := &View{
		Result: r,
		Conditions: fmt.Sprintf("%s, %v, writers: %d. Latency counts from when a put was due; the timer alone has a p99 of %v.",
			strings.TrimPrefix(r.Policy.Value, "rocketstore."), r.Advised, r.Writers, Rounded(r.TimerLate)),
		Latency:    [][]string{{"rate", "p50", "p99", "p999", "unsent", "consumed", "from disk", "result"}},
		Comparison: [][]string{{"stage", "setting", "runs", "peak rate (range)", "p99 at " + PerSecond(r.TrialRate) + " (range)"}},
	}
	for _, p := range r.Points {
		fromDisk := "-"
		if system.Linux {
			fromDisk = fmt.Sprintf("%.0f MB/s", p.FromDisk/1e6)
		}
		v.Latency = append(v.Latency, []string{
			PerSecond(p.Rate), Percentile(p.P50), Percentile(p.P99), Percentile(p.P999), strconv.FormatInt(p.Unsent, 10),
			fmt.Sprintf("%.0f MB/s", p.Consumed/1e6), fromDisk, cmp.Or(p.Missed, "ok"),
		})
	}
	for i, x := range slices.Concat(r.Tried, r.Checked) {
		stage := "try"
		if i >= len(r.Tried) {
			stage = "check"
		}
		if len(x.Peak) > 0 {
			v.Comparison = append(v.Comparison, []string{stage, x.String(), strconv.Itoa(len(x.Peak)), spread(x.Peak, PerSecond), spread(x.P99, Percentile)})
		}
	}
	return v
}

// spread formats the median and the range. It returns a dash if a run lacks the figure, because the others would flatter.
func spread[T ~int64 | ~float64](all []T, format func(T) string) string {
	if slices.Contains(all, 0) {
		return "-"
	}
	return fmt.Sprintf("%s (%s to %s)", format(Median(all)), format(slices.Min(all)), format(slices.Max(all)))
}

// Figures returns the plot and the tables as text.
func (v *View) Figures() string {
	text := Paragraph("Latency at a fixed rate", v.Conditions) + "\n" + v.textPlot() + "\n" + table(v.Latency)
	if len(v.Comparison) > 1 {
		text += "\nSettings, in turns\n" + table(v.Comparison)
	}
	return text
}

// Paragraph returns a heading and an indented text. With a capital heading, benchstat takes no line for its own.
func Paragraph(heading, text string) string {
	const width = 100
	var b strings.Builder
	column := width
	for word := range strings.FieldsSeq(text) {
		column += 1 + len(word)
		if column > width && word != "%" {
			b.WriteString("\n ")
			column = 2 + len(word)
		}
		b.WriteString(" " + word)
	}
	return "\n" + heading + b.String() + "\n"
}

func table(rows [][]string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(w, "  "+strings.Join(row, "\t"))
	}
	_ = w.Flush() // a Builder cannot fail
	return b.String()
}
