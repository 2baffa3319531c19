package ages

import "math"

// Search looks for the first position that is not older than a time.
type Search struct {
	Clock
	time   int64
	effort effort
}

// Younger returns the search of a caller that deletes or forgets what has reached an age in ms.
func Younger(age, now int64) Search { return Search{At(now), now - age + 1, thorough} }

// Since returns the search of a reader that begins at a time in ms. A time in the future makes all records count as they are,
// because then the clock may be the one that is wrong. So do times before 1980: they cannot end a search too early.
func Since(time, now int64) Search {
	c := At(now)
	c.from = math.MinInt64
	if time > c.to {
		c.to = math.MaxInt64
	}
	return Search{c, time, quick}
}

// Stamped returns a search that believes every record, for a caller that selects records by the time that they show.
func Stamped(time int64) Search { return Since(time, math.MinInt64) }

// First returns the position that is searched for, or to. The series must have only times that the search believes.
func (s Search) First(series Series, from, to int64) (int64, error) {
	at, wrongClock, err := s.first(series, from, to, s.effort)
	if err == nil && wrongClock && to-from > max(few, s.effort.samples) {
		at, _, err = s.first(series, from, at, effort{s.effort.samples * closer, s.effort.leap})
	}
	return at, err
}

func (s Search) first(series Series, from, to int64, e effort) (at int64, wrongClock bool, err error) {
	reached := func(time int64) bool { return time >= s.time }
	at = to
	w := walk{series: series, effort: e, pivot: s.time, wanted: reached, visit: func(p point) bool {
		if reached(p.time) {
			at = p.at
		}
		wrongClock = wrongClock || p.time < At(s.now).from
		return at == to
	}}
	err = w.run(from, to)
	return at, wrongClock || w.steppedBack, err
}

// partSlack is how far the clock may step back unseen within a part, in ms.
const partSlack = 5 * 60_000

// Parts returns the range of the parts of a log that may have records stamped between two times. It knows only the time of each
// part's first record, or 0. until is 0 for no limit. It leaves out nothing if those times show a wrong clock.
func (c Clock) Parts(firsts []int64, since, until int64) (from, to int) {
	to, latest := len(firsts), int64(0)
	for i, first := range firsts {
		leapsAhead := first > c.to && 0 < latest && latest <= c.to // if all are ahead, our clock is behind
		switch {
		case first == 0:
			continue
		case first < latest || first < c.from || leapsAhead:
			return 0, len(firsts)
		case first+partSlack < since:
			from = i
		case until > 0 && first-partSlack > until:
			to = min(to, i)
		}
		latest = first
	}
	return from, to
}
