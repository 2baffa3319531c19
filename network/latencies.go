package network

import "time"

// Latencies is a histogram. Bucket i counts durations of less than 2^i microseconds and at least half of that; the last
// bucket also counts all longer ones.
type Latencies [32]int64

// Bound returns the upper bound of bucket i.
func (l Latencies) Bound(i int) time.Duration { return time.Duration(1<<i) * time.Microsecond }

// Count returns the number of counted durations.
func (l Latencies) Count() (all int64) {
	for _, n := range l {
		all += n
	}
	return all
}

// Percentile returns the upper bound of the bucket that contains a quantile, such as 0.99; 0 if nothing was counted.
func (l Latencies) Percentile(share float64) time.Duration {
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
