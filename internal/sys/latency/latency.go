// Package latency counts durations in a coarse histogram, without a lock.
package latency

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Histogram holds durations. Bucket i counts durations of less than 2^i microseconds and at least half of that; the last
// bucket also counts all longer ones.
type Histogram [32]int64

// Bound returns the upper bound of bucket i.
func (l Histogram) Bound(i int) time.Duration { return time.Duration(1<<i) * time.Microsecond }

// Count returns the number of counted durations.
func (l Histogram) Count() (all int64) {
	for _, n := range l {
		all += n
	}
	return all
}

// Percentile returns the upper bound of the bucket that contains a quantile, such as 0.99; 0 if nothing was counted.
func (l Histogram) Percentile(share float64) time.Duration {
	all := l.Count()
	rest := min(int64(share*float64(all)), all-1)
	for i, n := range l {
		rest -= n
		if rest < 0 && all > 0 {
			return l.Bound(i)
		}
	}
	return 0
}

// Counter fills a histogram. Adding takes no lock.
type Counter struct {
	buckets [len(Histogram{})]atomic.Int64
	sum     atomic.Int64
}

// Add counts one duration.
func (c *Counter) Add(took time.Duration) {
	took = max(took, 0)
	c.buckets[min(bits.Len64(uint64(took.Microseconds())), len(c.buckets)-1)].Add(1)
	c.sum.Add(int64(took))
}

// Load returns the current histogram.
func (c *Counter) Load() (l Histogram) {
	for i := range c.buckets {
		l[i] = c.buckets[i].Load()
	}
	return l
}

// Sum returns the sum of all durations.
func (c *Counter) Sum() time.Duration { return time.Duration(c.sum.Load()) }
