// Package histogram counts durations, for their percentiles.
package histogram

import (
	"math"
	"math/bits"
	"strconv"
	"time"
)

// Each power of two of nanoseconds is divided into 32 buckets, so a time is known to within 3 %.
const (
	subBits = 5
	buckets = (64 - subBits) << subBits
)

// Times counts durations. Its memory does not depend on how many it counts. It belongs to one goroutine.
type Times struct {
	counts [buckets]int64
	total  int64
	max    time.Duration
}

func bucketOf(ns uint64) int {
	if ns < 1<<subBits {
		return int(ns)
	}
	shift := bits.Len64(ns) - 1 - subBits
	return (shift+1)<<subBits + int(ns>>shift) - 1<<subBits
}

// least returns the smallest time in a bucket.
func least(bucket int) uint64 {
	if bucket < 1<<subBits {
		return uint64(bucket)
	}
	shift := bucket>>subBits - 1
	return uint64(bucket&(1<<subBits-1)+1<<subBits) << shift
}

// Add counts one duration.
func (t *Times) Add(d time.Duration) {
	t.counts[min(bucketOf(uint64(max(d, 0))), buckets-1)]++
	t.total++
	t.max = max(t.max, d)
}

// Merge adds the counts of o.
func (t *Times) Merge(o *Times) {
	for i, n := range o.counts {
		t.counts[i] += n
	}
	t.total += o.total
	t.max = max(t.max, o.max)
}

// Count returns how many durations were counted.
func (t *Times) Count() int64 { return t.total }

// Max returns the longest duration exactly.
func (t *Times) Max() time.Duration { return t.max }

// At returns the duration at quantile q, 0.5 for the median. It returns 0 if nothing was counted.
func (t *Times) At(q float64) time.Duration {
	want := int64(q * float64(t.total))
	seen := int64(0)
	for i, n := range t.counts {
		seen += n
		passesQuantile := n > 0 && seen > want
		isSlowest := seen > 0 && seen == t.total
		if passesQuantile || isSlowest {
			return time.Duration(least(i))
		}
	}
	return 0
}

// Percentile is like At, but returns 0 if the durations are too few for [Enough].
func (t *Times) Percentile(q float64) time.Duration {
	if !Enough(t.total, q) {
		return 0
	}
	return t.At(q)
}

// Enough reports whether n samples carry the quantile q. It takes ten samples, and two of them beyond the quantile: 200 for
// p99, and 2,000 for p999. With fewer, the percentile is only another name for the slowest sample.
func Enough(n int64, q float64) bool { return n >= 10 && float64(n) >= math.Round(2/(1-q)) }

// Nullable is a percentile in JSON: nanoseconds, or null for the 0 that stands for too few samples.
type Nullable time.Duration

// MarshalJSON implements json.Marshaler.
func (d Nullable) MarshalJSON() ([]byte, error) {
	if d == 0 {
		return []byte("null"), nil
	}
	return strconv.AppendInt(nil, int64(d), 10), nil
}
