package tune

import (
	"encoding/json"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/histogram"
)

// withhold sets the percentiles from too few puts to 0. It follows the decisions, because a few slow puts do show a missed limit.
func (r *Result) withhold() {
	for i := range r.Points {
		p := &r.Points[i]
		p.P50, p.P99, p.P999 = ifEnough(p.P50, p.Puts, 0.5), ifEnough(p.P99, p.Puts, 0.99), ifEnough(p.P999, p.Puts, 0.999)
	}
	for _, trials := range [][]Trial{r.Tried, r.Checked} {
		for _, x := range trials {
			for i, puts := range x.Puts {
				x.P99[i] = ifEnough(x.P99[i], puts, 0.99)
			}
		}
	}
}

func ifEnough(d time.Duration, samples int64, q float64) time.Duration {
	if !histogram.Enough(samples, q) {
		return 0
	}
	return d
}

// Percentile formats a percentile, with a dash for one from too few samples.
func Percentile(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return Rounded(d).String()
}

// MarshalJSON writes null for a percentile from too few puts.
func (p Point) MarshalJSON() ([]byte, error) {
	type plain Point
	return json.Marshal(struct {
		plain
		P50  histogram.Nullable `json:"p50"`
		P99  histogram.Nullable `json:"p99"`
		P999 histogram.Nullable `json:"p999"`
	}{plain(p), histogram.Nullable(p.P50), histogram.Nullable(p.P99), histogram.Nullable(p.P999)})
}

// MarshalJSON writes null for a percentile from too few puts.
func (x Trial) MarshalJSON() ([]byte, error) {
	type plain Trial
	var all []histogram.Nullable
	for _, d := range x.P99 {
		all = append(all, histogram.Nullable(d))
	}
	return json.Marshal(struct {
		plain
		P99 []histogram.Nullable `json:"p99"`
	}{plain(x), all})
}
