package ages

import "math"

// Summary finds the age of the end of a run of records, such as a segment.
type Summary struct {
	clock   Clock
	newest  int64 // of the believed times
	nearest int64 // of the times in the future
	open    bool  // no believed record follows the last doubtful one
}

// NewSummary returns the summary of no records.
func (c Clock) NewSummary() Summary {
	return Summary{clock: c, newest: math.MinInt64, nearest: math.MaxInt64, open: true}
}

// Add takes in the store time of the next record.
func (s *Summary) Add(time int64) {
	s.open = !s.clock.Believes(time)
	if !s.open {
		s.newest = max(s.newest, time)
	} else if time > s.clock.to {
		s.nearest = min(s.nearest, time)
	}
}

// AddUnreadable takes in a record without a time.
func (s *Summary) AddUnreadable() { s.open = true }

// Sample takes in some of the records between two positions. It reports whether they can stand for the others.
// If not, the clock has stepped back there, and the caller adds every record.
func (s *Summary) Sample(series Series, from, to int64) (enough bool, err error) {
	w := walk{series: series, effort: bulky, pivot: s.clock.now}
	w.visit = func(p point) bool {
		s.Add(p.time)
		return !w.steppedBack
	}
	err = w.run(from, to)
	return !w.steppedBack, err
}

// Time returns the store time that counts for the end of the run. later returns a time by which the whole run was stored.
func (s *Summary) Time(later func() int64) int64 {
	if s.open {
		return max(s.newest, later())
	}
	return s.newest
}

// HoldsAt reports whether the summary still serves at another time. It does not once the clock believes other records,
// unless the run has no age either way.
func (s *Summary) HoldsAt(c Clock) bool {
	stillBelieved := c.from == s.clock.from && s.newest <= c.to
	believesMore := s.nearest <= c.to && s.newest < c.now
	return stillBelieved && !believesMore
}
