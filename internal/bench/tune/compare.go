package tune

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"
)

// Trial holds the runs of one setting.
type Trial struct {
	Setting
	Peak []float64       `json:"peakRate"` // puts a second, flat out
	P99  []time.Duration `json:"p99"`      // at the trial rate
	Puts []int64         `json:"puts"`     // that were done at the trial rate
}

const (
	tryRounds = 2
	// By chance, all runs of one side beat all of the other once in 252 times with five rounds, and once in 70 with four.
	checkRounds, leastRounds = 5, 4
	// A smaller gain is not worth a setting, however steady it is.
	leastPeakGain, leastLatencyGain = 1.05, 1.2
	// unsteady is the ratio between runs of the same setting from which the machine counts as busy.
	unsteady = 3
)

func (t *tuner) trialLength() time.Duration { return t.unit * 7 / 3 }

// compare tries all candidates, and then checks the best one in fresh runs: the runs that chose it would flatter it.
func (t *tuner) compare(ctx context.Context) error {
	if err := t.findTrialRate(ctx); err != nil {
		return err
	}
	t.Tried = []Trial{{}}
	for _, s := range t.candidates() {
		t.Tried = append(t.Tried, Trial{Setting: s})
	}
	if err := t.rounds(ctx, "trying", t.Tried, tryRounds, 2*leastRounds); err != nil {
		return err
	}
	if t.Tried = slices.DeleteFunc(t.Tried, func(x Trial) bool { return len(x.Peak) == 0 }); len(t.Tried) < 2 || !t.fits(2, compareUnits) {
		return nil
	}
	best := slices.MaxFunc(t.Tried[1:], func(a, b Trial) int { return cmp.Compare(t.promise(a), t.promise(b)) })
	t.Checked = []Trial{{}, {Setting: best.Setting}}
	return t.rounds(ctx, "checking", t.Checked, checkRounds, 0)
}

// findTrialRate starts from a quarter of the peak, and goes down while p99 is far above the limit. Settings must be compared
// near the rate at which they will be used.
func (t *tuner) findTrialRate(ctx context.Context) error {
	t.TrialRate = t.Rate
	if t.Rate > 0 {
		return nil
	}
	f, err := t.run(ctx, "finding the peak rate", plan{flatOut: t.unit})
	t.TrialRate = roundRate(min(max(f.peak/4, 1.25*MinSamples/t.trialLength().Seconds()), f.peak/2))
	for n := 0; n < 2 && err == nil && t.TrialRate*t.trialLength().Seconds() > 8*MinSamples; n++ {
		f, err = t.run(ctx, "finding a rate to compare at", plan{rate: t.TrialRate, fixed: t.trialLength()})
		if f.P99 < 2*t.Limit {
			break
		}
		t.TrialRate = roundRate(t.TrialRate / 3)
	}
	return err
}

// rounds runs the trials in turns, every other round backwards, so that a drift favours none. It leaves time for spare runs.
func (t *tuner) rounds(ctx context.Context, what string, trials []Trial, n, spare int) error {
	for round := 0; round == 0 || round < n && t.fits(len(trials)+spare, compareUnits); round++ {
		for i := 0; i < len(trials) && t.fits(0, compareUnits); i++ {
			x := &trials[i]
			if round%2 == 1 {
				x = &trials[len(trials)-1-i]
			}
			f, err := t.run(ctx, what+" "+x.String(), plan{setting: x.Setting, rate: t.TrialRate, fixed: t.trialLength(), flatOut: t.unit * 2 / 3})
			if err != nil {
				return err
			}
			x.Peak, x.P99, x.Puts = append(x.Peak, f.peak), append(x.P99, f.P99), append(x.Puts, f.Puts-f.Unsent)
		}
	}
	return nil
}

// gains returns by which factors the medians of x are better than those of base. Latencies far below the limit count as equal.
func (t *tuner) gains(base, x Trial) (peak, latency float64) {
	floor := max(t.Limit/10, 1)
	return Median(x.Peak) / Median(base.Peak), float64(max(Median(base.P99), floor)) / float64(max(Median(x.P99), floor))
}

// late reports whether a trial misses the limit. If the defaults do, a lower p99 is worth a lower peak rate.
func (t *tuner) late(x Trial) bool { return Median(x.P99) >= t.Limit }

// promise ranks a candidate. A loss weighs more than a gain, because it will rule the candidate out.
func (t *tuner) promise(x Trial) float64 {
	peak, latency := t.gains(t.Tried[0], x)
	a, b := math.Log(peak)/math.Log(leastPeakGain), math.Log(latency)/math.Log(leastLatencyGain)
	if t.late(t.Tried[0]) {
		a = min(max(a, 0), 1)
	}
	return a + b + 2*min(a, b, 0)
}

// judge advises the checked candidate if it is better in one figure and not worse in the other, beyond the noise.
func (t *tuner) judge(diskBusy float64) {
	if doubt := t.doubt(diskBusy); doubt != "" {
		t.warn("no advice, because %s", doubt)
		t.Verdict = "None from these figures; see the warning. The settings below only name the sync policy."
		return
	}
	t.Judged = true
	base, x := t.Checked[0], t.Checked[1]
	peak, latency := t.gains(base, x)
	betterPeak := peak >= leastPeakGain && above(x.Peak, base.Peak)
	betterLatency := latency >= leastLatencyGain && above(base.P99, x.P99)
	// A loss needs less proof than a gain: a median beyond all runs of the defaults.
	worsePeak := !t.late(base) && 1/peak >= leastPeakGain && Median(x.Peak) < slices.Min(base.Peak)
	worseLatency := 1/latency >= leastLatencyGain && Median(x.P99) > slices.Max(base.P99)
	change := fmt.Sprintf("changes the peak rate by %+.0f %% and p99 from %v to %v", 100*(peak-1), Rounded(Median(base.P99)), Rounded(Median(x.P99)))
	switch {
	case worsePeak || worseLatency:
		t.Verdict = fmt.Sprintf("Keep the other defaults. The best candidate, %v, %s, so it is worse in at least one.", x.Setting, change)
	case betterPeak || betterLatency:
		t.Advised = x.Setting
		which := "p99"
		if betterPeak {
			which = "peak rate"
		}
		t.Verdict = fmt.Sprintf("Set %v. It %s. Each of %d runs with it had a better %s than every run without.", x.Setting, change, len(x.Peak), which)
	default:
		t.Verdict = fmt.Sprintf("Keep the other defaults. The best candidate, %v, %s. Any gain is within the noise.", x.Setting, change)
	}
}

func above[T cmp.Ordered](a, b []T) bool { return slices.Min(a) > slices.Max(b) }

const longer = "raise --each (-bench.each)"

// doubt says why the figures cannot carry advice, or returns "".
func (t *tuner) doubt(diskBusy float64) string {
	const quiet = "measure again when the machine is quiet"
	switch {
	case t.tooShort(t.trialLength()):
		return fmt.Sprintf("runs of %v are too short to show the disk; %s to 300ms or more", Rounded(t.trialLength()), longer)
	case Median(t.others) > busyShare:
		return fmt.Sprintf("other programs took %.0f %% of the processors; %s", 100*Median(t.others), quiet)
	case diskBusy > 0.5:
		return fmt.Sprintf("the disk was busy for %.0f %% of the time in which the bench did nothing; %s", 100*diskBusy, quiet)
	case len(t.Checked) == 0 || min(len(t.Checked[0].Peak), len(t.Checked[1].Peak)) < leastRounds:
		return fmt.Sprintf("the time ran out before %d runs with and without a setting; %s", leastRounds, longer)
	}
	base := t.Checked[0]
	if n := slices.Min(slices.Concat(base.Puts, t.Checked[1].Puts)); n < MinSamples {
		return fmt.Sprintf("a run had only %d of the %d puts that a p99 needs; %s", n, MinSamples, longer)
	}
	if low, high := slices.Min(base.Peak), slices.Max(base.Peak); high > unsteady*low {
		return fmt.Sprintf("the same settings gave from %s to %s; %s", PerSecond(low), PerSecond(high), quiet)
	}
	return ""
}
