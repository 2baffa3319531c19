package bench

import (
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// leastNoise is the smallest difference that counts, however steady it is. Two folders on one disk can differ by as much.
const leastNoise = 0.03

// mostEqual is the largest ratio that is still called equal. Beyond it, the rounds were only too few or too noisy.
const mostEqual = 1.5

// isTooWide reports whether a range says nothing, as with two rounds.
func isTooWide(low, high float64) bool { return high > 100*low }

// ratioRange returns the range that holds the true ratio of two variants with a confidence of 99 %. Both have a rate for each of at
// least two rounds.
//
// A busy host changes rates by more than most settings do, but it changes all rates of a round alike. So this is Student's paired
// test on the logarithms of each round's ratio. The turns within a round are not samples: they share one store, and so its luck.
func ratioRange(base, rates []float64) (low, high float64) {
	var sum, squares float64
	for i := range rates {
		d := math.Log(rates[i] / base[i])
		sum, squares = sum+d, squares+d*d
	}
	n := float64(len(rates))
	variance := max(squares-sum*sum/n, 0) / (n - 1)
	noise := max(student(len(rates)-1)*math.Sqrt(variance/n), leastNoise)
	return math.Exp(sum/n - noise), math.Exp(sum/n + noise)
}

// student returns the two-sided 99 % quantile of Student's distribution.
func student(degrees int) float64 {
	if exact := []float64{63.66, 9.925, 5.841, 4.604, 4.032, 3.707, 3.499, 3.355, 3.250}; degrees <= len(exact) {
		return exact[degrees-1]
	}
	return 2.576 + 6/float64(degrees) // at most 1 % too large
}

// compare gives each result its ratio to the first one, and finds the earlier ones within its noise. All have the same rounds.
func compare(all []Result) {
	for i := range all {
		r := &all[i]
		r.Ratio = r.Rate / all[0].Rate
		for j := 0; j < i && len(r.Rates) > 1; j++ {
			low, high := ratioRange(all[j].Rates, r.Rates)
			verdict := "equal"
			switch {
			case low > 1:
				verdict = "faster"
			case high < 1:
				verdict = "slower"
			case max(r.Rate/all[j].Rate, all[j].Rate/r.Rate) > mostEqual, isTooWide(low, high):
				verdict = "unclear"
			default:
				r.EqualTo = append(r.EqualTo, j+1)
			}
			if j == 0 {
				r.Verdict, r.Low, r.High = verdict, low, high
			}
		}
	}
}

// spread returns half the distance between the slowest and the fastest round, as a share of the median.
func spread(rates []float64) float64 {
	if len(rates) < 2 {
		return math.NaN()
	}
	return (slices.Max(rates) - slices.Min(rates)) / 2 / tune.Median(rates)
}
