package bench

import (
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/histogram"
)

// Times counts durations to within 3 %. Its memory does not depend on how many it counts. It belongs to one goroutine.
type Times struct{ h histogram.Times }

// Add counts one duration.
func (t *Times) Add(d time.Duration) { t.h.Add(d) }

// Merge adds the counts of o.
func (t *Times) Merge(o *Times) { t.h.Merge(&o.h) }

// Count returns how many durations were counted.
func (t *Times) Count() int64 { return t.h.Count() }

// At returns the duration at quantile q, 0.5 for the median. It returns 0 if nothing was counted.
func (t *Times) At(q float64) time.Duration { return t.h.At(q) }

// Above returns the share of all counted time that was spent in durations longer than limit, from 0 to 1.
func (t *Times) Above(limit time.Duration) float64 { return t.h.Above(limit) }
