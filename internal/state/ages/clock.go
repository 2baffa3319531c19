package ages

import "math"

const (
	// slack is how far a believed time may be ahead, in ms. Clocks that are set right still differ a little.
	slack = 60_000
	// neverSet is the start of 1980 in ms. A clock that shows less has not been set since the machine started.
	neverSet = 315_532_800_000
)

// Clock decides which store times are believed.
type Clock struct {
	now, from, to int64 // ms; from and to are believed too
}

// At returns the clock that shows a time in ms.
func At(now int64) Clock {
	c := Clock{now, math.MinInt64, min(now, math.MaxInt64-slack) + slack}
	if now >= neverSet {
		c.from = neverSet
	}
	return c
}

// Now returns the time of the clock in ms.
func (c Clock) Now() int64 { return c.now }

// Believes reports whether a store time counts as it is.
func (c Clock) Believes(time int64) bool { return c.from <= time && time <= c.to }

// Next returns the first record between two positions whose time is believed, like a [Series].
func (c Clock) Next(s Series, from, to int64) (at, time int64, err error) {
	at = to
	w := walk{series: s, effort: quick, pivot: c.now, wanted: c.Believes, visit: func(p point) bool {
		if c.Believes(p.time) {
			at, time = p.at, p.time
		}
		return at == to
	}}
	err = w.run(from, to)
	return at, time, err
}

// Believed returns a series that ends at a position, with only believed times. A record without a later one is as young as now.
func (c Clock) Believed(s Series, end int64) Series {
	var since int64
	var next point // the first believed record after since
	return func(from, to int64) (at, time int64, err error) {
		if at, time, err = s(from, to); err != nil || at >= to || c.Believes(time) {
			return at, time, err
		}
		if at < since || at >= next.at {
			found, time, err := c.Next(s, at+1, end)
			if err != nil {
				return to, 0, err
			}
			since, next = at, (point{found, time})
			if found == end {
				next.time = c.now
			}
		}
		return at, next.time, nil
	}
}

// farBack is half a year in ms.
const farBack = 183 * 24 * 3_600_000

// Earlier reports whether one store time shows that its record was written before that of another. A time that lies half a
// year back shows a wrong clock instead. Recovery asks this, so a doubt must not make a record look left over.
func Earlier(time, than int64) bool { return time < than && distance(time, than) < farBack }

// distance returns the ms between two times. It does not overflow, whatever damage has made of them.
func distance(a, b int64) uint64 { return uint64(max(a, b)) - uint64(min(a, b)) }
