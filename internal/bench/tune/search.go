package tune

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"
)

// Point is one run at a fixed rate. Latencies count from when a put was due. In a [Result], a percentile from too few puts is 0.
type Point struct {
	Rate     float64       `json:"rate"`
	Puts     int64         `json:"puts"`   // that were due
	Unsent   int64         `json:"unsent"` // of those
	P50      time.Duration `json:"p50"`
	P99      time.Duration `json:"p99"`
	P999     time.Duration `json:"p999"`
	Drain    time.Duration `json:"drain"`                  // from the end until all was synced and dispatched
	Consumed float64       `json:"consumedBytesPerSecond"` // by all consumers
	FromDisk float64       `json:"diskBytesPerSecond"`     // that the process read from a device
	LagGrew  bool          `json:"lagGrew"`                // a consumer got fewer messages than were put for it
	Missed   string        `json:"missed,omitempty"`       // why the run does not meet the goal
}

const (
	maxSteps = 14
	// closeEnough is the ratio between a rate that met the limit and one that did not, at which the search ends.
	closeEnough = 1.15
	// coldShare of what consumers get must come from a device.
	coldShare = 0.8
)

func (t *tuner) stepLength() time.Duration { return 4 * t.unit }

// search measures fixed rates until it has the highest that meets the limit, or the time is over.
func (t *tuner) search(ctx context.Context) error {
	for n := 0; n == 0 || n < maxSteps && t.fits(1, totalUnits); n++ {
		rate := t.nextRate(n >= maxSteps-2 || !t.fits(3, totalUnits))
		if rate == 0 {
			break
		}
		f, err := t.run(ctx, "putting "+PerSecond(rate), plan{setting: t.Advised, rate: rate, fixed: t.stepLength()})
		if err != nil {
			return err
		}
		switch {
		case f.P99 >= t.Limit || f.Unsent*100 > f.Puts:
			f.Missed = "over the limit"
		case f.Drain > cmp.Or(t.options(t.Advised).FlushEvery, FlushEvery):
			// The page cache takes any rate for a while. A disk that keeps up syncs one period's puts within a period.
			f.Missed = "the disk falls behind"
		case f.LagGrew:
			f.Missed = "a consumer falls behind"
		}
		t.Points = append(t.Points, f.Point)
		slices.SortStableFunc(t.Points, func(a, b Point) int { return cmp.Compare(a.Rate, b.Rate) })
	}
	return nil
}

// tally counts the runs at a rate, and those of them that met the goal.
func (t *tuner) tally(rate float64) (met, runs int) {
	for _, p := range t.Points {
		if p.Rate == rate {
			runs++
			if p.Missed == "" {
				met++
			}
		}
	}
	return met, runs
}

// bracket returns the highest rate at which most runs met the goal, and the next one that was tried. Either may be 0.
func (t *tuner) bracket() (good, bad float64) {
	for _, p := range slices.Backward(t.Points) {
		if met, runs := t.tally(p.Rate); 2*met > runs {
			return p.Rate, bad
		}
		bad = p.Rate
	}
	return 0, bad
}

// nextRate returns 0 when the search is done. Near the end of its time it repeats the best rate, which may have been luck.
func (t *tuner) nextRate(ending bool) float64 {
	if t.Rate > 0 {
		if len(t.Points) == 3 {
			return 0
		}
		return t.Rate
	}
	// Three rates are always tried, so that the plot has a shape and one hiccup cannot send the search down.
	lowest := roundRate(min(1.25*MinSamples/t.stepLength().Seconds(), t.TrialRate))
	if first := []float64{1, 0.25, 2}; len(t.Points) < len(first) {
		return max(roundRate(t.TrialRate*first[len(t.Points)]), lowest)
	}
	good, bad := t.bracket()
	_, goodRuns := t.tally(good)
	for _, p := range t.Points {
		if met, runs := t.tally(p.Rate); p.Rate > good && 2*met == runs {
			return p.Rate // break the tie
		}
	}
	switch {
	case good == 0 && bad > lowest:
		return max(roundRate(bad/4), lowest)
	case good == 0:
		return 0
	case !ending && bad == 0 && good < maxRate:
		return roundRate(2 * good)
	case !ending && bad > closeEnough*good:
		return roundRate(math.Sqrt(good * bad))
	case goodRuns < 2:
		return good
	}
	return 0
}

// roundRate keeps two digits.
func roundRate(rate float64) float64 {
	rate = min(max(rate, 1), maxRate)
	unit := max(math.Pow(10, math.Floor(math.Log10(rate))-1), 1)
	return math.Round(rate/unit) * unit
}

// answer puts the outcome of the search into words.
func (t *tuner) answer() {
	good, bad := t.bracket()
	met, runs := t.tally(cmp.Or(good, bad))
	at := t.Points[slices.IndexFunc(t.Points, func(p Point) bool { return p.Rate == cmp.Or(good, bad) && (p.Missed == "") == (good > 0) })]
	goal := fmt.Sprintf("p99 under %v%s", t.Limit, t.company())
	switch {
	case t.tooShort(t.stepLength()) || good > 0 && at.Puts < MinSamples:
		t.warn("no rate is given, because a run of %v with %d puts is too short; %s", Rounded(t.stepLength()), at.Puts, longer)
		t.Answer = "None from these figures; see the warning."
		return
	case good == 0 && t.Rate > 0:
		t.Answer = fmt.Sprintf("This disk does not take %.0f messages a second with %s (%d of %d runs missed: %s).", bad, goal, runs-met, runs, at.Missed)
	case good == 0:
		figure := "p99 was " + Percentile(at.P99)
		if at.P99 == 0 {
			figure = "the puts were too few for a p99"
		}
		t.Answer = fmt.Sprintf("No rate that was tried keeps %s. At the lowest, %s, %s (%s).", goal, PerSecond(bad), figure, at.Missed)
	default:
		t.MaxRate = good
		t.Answer = fmt.Sprintf("This disk takes %.0f messages a second with %s (%d of %d runs).", good, goal, met, runs)
		if bad > 0 {
			t.Answer += fmt.Sprintf(" It did not take %.0f.", bad)
		} else if t.Rate == 0 {
			t.Answer += " No higher rate was tried."
		}
	}
	if slices.ContainsFunc(t.Points, func(p Point) bool { return p.Rate < good && p.Missed != "" }) {
		t.warn("a rate below %s missed the limit, so latency is unsteady here; %s", PerSecond(good), longer)
	}
	farFromAnswer := good == 0 || bad > 2*good
	if t.Rate == 0 && farFromAnswer && t.nextRate(false) != 0 {
		t.warn("the time ran out before the search came close to an answer; %s", longer)
	}
	if others := Median(t.others); others > busyShare {
		t.warn("other programs took %.0f %% of the processors at the fixed rates, so a quiet machine may take more", 100*others)
	}
}

// company describes what the consumers really did, and warns if that was not to read from the disk.
func (t *tuner) company() string {
	who := fmt.Sprintf(", while %d consumers catch up", t.Consumers)
	switch t.Consumers {
	case 0:
		return ", without consumers"
	case 1:
		who = ", while 1 consumer catches up"
	}
	switch {
	case t.tooShort(t.stepLength()):
	case slices.ContainsFunc(t.Points, func(p Point) bool { return p.Consumed == 0 }):
		t.warn("the consumers got no message during a run; %s", longer)
	case slices.ContainsFunc(t.Points, func(p Point) bool { return p.FromDisk < coldShare*p.Consumed }):
		t.warn("the consumers' log stayed in memory: only Linux can evict it, and not from tmpfs or a file system's own cache")
		who += " from memory"
	default:
		who += " from the disk"
	}
	return who
}
