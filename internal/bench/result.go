package bench

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// Result holds the figures of a case, or of one interval of a long run. [Figures] derives those that are printed.
type Result struct {
	Case
	End     float64 // of an interval, in seconds since the ramp
	Ops     int64
	Seconds float64
	Rate    float64   // operations a second: the median of Rates
	Rates   []float64 // of each round
	Bytes   int64     // of one operation; 0 if a byte rate makes no sense
	// The times of a step. A percentile is 0 if there were too few steps: P50 needs 10, P99 200, and P999 2,000.
	P50, P99, P999, Max time.Duration
	CPU                 time.Duration // of the whole process; 0 if unknown
	Written             int64         // bytes that the device got meanwhile; 0 if unknown
	Syncs               int64         // in the cases of a store, those of its log
	SyncsCounted        bool

	// In a comparison, Ratio is that of Rate to the first variant's. From two rounds on, the true ratio lies from Low to High.
	Ratio, Low, High float64
	Verdict          string // "faster" or "slower"; or "equal" or "unclear" if that range holds 1
	EqualTo          []int  // the earlier variants within the noise, counted from 1

	Refused string   // why the case cannot run here; all figures are 0 then
	Notes   []string // how the case was reduced, or why a figure is missing
}

func (r *Run) result(t *tally) Result {
	steps := &t.times
	res := Result{
		Ops: steps.Count() * max(r.Ops, 1), Seconds: t.took.Seconds(), Bytes: r.Bytes,
		P50: steps.Percentile(0.5), P99: steps.Percentile(0.99), P999: steps.Percentile(0.999), Max: steps.Max(),
		CPU: t.cpu, Written: t.written, Syncs: t.syncs, SyncsCounted: r.Syncs != nil,
	}
	if t.took > 0 {
		res.Rate = float64(res.Ops) / res.Seconds
	}
	if r.remark != "" {
		res.Notes = []string{r.remark}
	}
	return res
}

// Figure is a column of the results in all formats.
type Figure struct {
	Key    string               // in JSON and CSV
	Head   string               // in a table; "" if tables lack it
	Unit   string               // for benchstat; "" if package testing has its own
	Of     func(Result) float64 // NaN if unknown
	format func(float64) string
}

// Figures returns the columns. Times are in nanoseconds.
func Figures() []Figure {
	return []Figure{
		{"ops", "", "", func(r Result) float64 { return float64(r.Ops) }, nil},
		{"seconds", "", "", func(r Result) float64 { return r.Seconds }, nil},
		{"rate", "ops/s", "", rateOf, digits},
		{"spread", "spread", "", func(r Result) float64 { return spread(r.Rates) }, func(x float64) string { return fmt.Sprintf("±%.0f%%", 100*x) }},
		{"ratio", "", "", func(r Result) float64 { return positive(r.Ratio) }, nil},
		{"ratioLow", "", "", func(r Result) float64 { return positive(r.Low) }, nil},
		{"ratioHigh", "", "", func(r Result) float64 { return positive(r.High) }, nil},
		{"bytesPerSecond", "MB/s", "", func(r Result) float64 { return r.Rate * positive(r.Bytes) }, func(x float64) string { return digits(x / 1e6) }},
		{"p50", "p50", "p50-ns", p50Of, timeLabel},
		{"p99", "p99", "p99-ns", p99Of, timeLabel},
		{"p999", "p999", "p999-ns", func(r Result) float64 { return positive(r.P999) }, timeLabel},
		{"max", "max", "max-ns", func(r Result) float64 { return positive(r.Max) }, timeLabel},
		{"cpuPerOp", "cpu/op", "cpu-ns/op", func(r Result) float64 { return positive(r.CPU) / positive(r.Ops) }, timeLabel},
		{"syncsPerSecond", "syncs/s", "syncs/s", func(r Result) float64 { return r.Rate * syncsOf(r) / positive(r.Ops) }, digits},
		{"opsPerSync", "ops/sync", "ops/sync", func(r Result) float64 { return float64(r.Ops) / positive(syncsOf(r)) }, digits},
		{"writtenPerByte", "written", "written/body", writtenOf, digits},
	}
}

func rateOf(r Result) float64 { return r.Rate }
func p50Of(r Result) float64  { return positive(r.P50) }
func p99Of(r Result) float64  { return positive(r.P99) }

func syncsOf(r Result) float64 {
	if !r.SyncsCounted {
		return math.NaN()
	}
	return float64(r.Syncs)
}

// writtenOf returns the bytes that the device got for each byte of body. Only the cases that count syncs write bodies.
func writtenOf(r Result) float64 {
	if !r.SyncsCounted {
		return math.NaN()
	}
	return positive(r.Written) / positive(r.Ops*r.Bytes)
}

// positive returns NaN for the 0 that stands for an unknown figure.
func positive[T ~int64 | ~float64](x T) float64 {
	if x > 0 {
		return float64(x)
	}
	return math.NaN()
}

// digits keeps three digits, or all before the point.
func digits(x float64) string {
	if x >= 100 {
		return fmt.Sprintf("%.0f", x)
	}
	return strconv.FormatFloat(x, 'f', 2-int(math.Log10(max(x, 1))), 64)
}

func timeLabel(ns float64) string { return tune.Rounded(time.Duration(ns)).String() }

// Text formats the figure for a table, with a dash if it is unknown.
func (f Figure) Text(r Result) string {
	if x := f.Of(r); !math.IsNaN(x) {
		return f.format(x)
	}
	return "-"
}

// MarshalJSON writes one flat object. An unknown figure is null, so that no script takes it for 0.
func (r Result) MarshalJSON() ([]byte, error) {
	fields := map[string]any{"name": r.Name, "dir": r.Dir, "option": r.Option}
	for name, value := range r.Values {
		fields[strings.Replace(name, "-size", "Size", 1)] = value
	}
	for _, f := range Figures() {
		fields[f.Key] = nil
		if x := f.Of(r); !math.IsNaN(x) && r.Refused == "" {
			fields[f.Key] = x
		}
	}
	optional := map[string]any{"end": r.End, "rates": r.Rates, "verdict": r.Verdict, "equalTo": r.EqualTo, "notes": r.Notes, "refused": r.Refused}
	for key, value := range optional {
		if !reflect.ValueOf(value).IsZero() {
			fields[key] = value
		}
	}
	return json.Marshal(fields)
}
