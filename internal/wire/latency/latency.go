// Package latency counts durations in a coarse histogram, without a lock.
package latency

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/network"
)

// Counter fills a histogram. Adding takes no lock.
type Counter struct {
	buckets [len(network.Latencies{})]atomic.Int64
	sum     atomic.Int64
}

// Add counts one duration.
func (c *Counter) Add(took time.Duration) {
	took = max(took, 0)
	c.buckets[min(bits.Len64(uint64(took.Microseconds())), len(c.buckets)-1)].Add(1)
	c.sum.Add(int64(took))
}

// Load returns the current histogram.
func (c *Counter) Load() (l network.Latencies) {
	for i := range c.buckets {
		l[i] = c.buckets[i].Load()
	}
	return l
}

// Sum returns the sum of all durations.
func (c *Counter) Sum() time.Duration { return time.Duration(c.sum.Load()) }
