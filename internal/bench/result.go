package bench

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/histogram"
)

// Result holds the figures of a case, or of one interval of a long run.
//
// A percentile is 0 if there were too few steps: P50 needs 10, P99 200, and P999 2,000. JSON then has null, as it has for
// syncs that were not counted.
type Result struct {
	Name    string        `json:"name"`
	End     float64       `json:"end,omitempty"` // of an interval, in seconds since the ramp
	Ops     int64         `json:"ops"`
	Seconds float64       `json:"seconds"`
	Rate    float64       `json:"opsPerSecond"`
	Bytes   float64       `json:"bytesPerSecond"` // 0 if a byte rate makes no sense
	P50     time.Duration `json:"p50"`            // of a step, in nanoseconds, like the following
	P99     time.Duration `json:"p99"`
	P999    time.Duration `json:"p999"`
	Syncs   float64       `json:"syncsPerOp"` // in the cases of a store, those of its log
	// SyncsCounted is false if Syncs is 0 only because nothing counts them.
	SyncsCounted bool    `json:"syncsCounted"`
	Stalled      float64 `json:"stalled"` // share of the time in steps longer than 200 µs
	// Refused says why the case cannot run on this platform or file system. All figures are 0 then.
	Refused string `json:"refused,omitempty"`
	// Note says how the case was reduced to end in time.
	Note string `json:"note,omitempty"`
}

// stall is the limit of [Result].Stalled.
const stall = 200 * time.Microsecond

// MarshalJSON writes null for the figures that are unknown, so that no script takes them for 0.
func (r Result) MarshalJSON() ([]byte, error) {
	type plain Result
	var syncs *float64
	if r.SyncsCounted {
		syncs = &r.Syncs
	}
	return json.Marshal(struct {
		plain
		P50   histogram.Nullable `json:"p50"`
		P99   histogram.Nullable `json:"p99"`
		P999  histogram.Nullable `json:"p999"`
		Syncs *float64           `json:"syncsPerOp"`
	}{plain(r), histogram.Nullable(r.P50), histogram.Nullable(r.P99), histogram.Nullable(r.P999), syncs})
}

// Megabytes formats the byte rate, or returns a dash if it makes no sense.
func (r Result) Megabytes() string {
	if r.Bytes == 0 && r.Ops > 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f", r.Bytes/1e6)
}

// SyncsPerOp formats the syncs, or returns a dash if they were not counted.
func (r Result) SyncsPerOp() string {
	if !r.SyncsCounted {
		return "-"
	}
	return fmt.Sprintf("%.3g", r.Syncs)
}

// result returns the figures of the steps that ended within a time.
func (c *Case) result(r *Run, steps *histogram.Times, took time.Duration) Result {
	res := Result{
		Name: c.Name, Ops: steps.Count() * c.Ops, Seconds: took.Seconds(), Stalled: steps.Above(stall),
		P50: steps.Percentile(0.5), P99: steps.Percentile(0.99), P999: steps.Percentile(0.999),
	}
	if took > 0 {
		res.Rate = float64(res.Ops) / res.Seconds
		res.Bytes = res.Rate * float64(cmp.Or(r.bytes, c.Bytes))
	}
	return res
}
