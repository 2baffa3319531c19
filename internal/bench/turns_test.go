package bench

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

// compareCases runs cases as a comparison does.
func compareCases(ctx context.Context, r *Runner, free int64, cases ...Case) (*Report, error) {
	rep := &Report{}
	c, err := r.newComparison(rep, cases, room{free: free}, r.Each, max(r.Repeat, 1))
	if err != nil {
		return nil, err
	}
	return rep, rep.measure(ctx, []*comparison{c}, len(cases) > 1)
}

// noisyHost returns a verdict on a case whose steps take longer by a factor. The host's speed jumps by up to half of itself a few
// times a second, one step in a thousand stalls, and each new store is a little lucky or unlucky.
func noisyHost(t *testing.T, dir string, seed uint64, factor float64) (verdict string) {
	synctest.Test(t, func(t *testing.T) {
		random, mood, until := rand.New(rand.NewPCG(seed, 1)), 1.0, time.Now()
		variant := func(factor float64) Case {
			luck := 1.0
			return fakeDisk(dir, 1, func(since time.Duration) time.Duration {
				if since == 0 {
					luck = 1 + 0.015*random.NormFloat64()
				}
				if time.Now().After(until) {
					mood, until = 1+random.Float64()/2, time.Now().Add(time.Duration(random.ExpFloat64()*float64(300*ms)))
				}
				if random.IntN(1000) == 0 {
					return 20 * ms
				}
				return time.Duration(float64(ms) * factor * luck * mood)
			})
		}
		rep, err := compareCases(t.Context(), &Runner{Each: time.Second, Repeat: 5}, math.MaxInt64, variant(1), variant(factor))
		require.NoError(t, err)
		verdict = rep.Results[1].Verdict
	})
	return verdict
}

func TestOnANoisyHostTheSameIsEqualAndAFifthSlowerIsFound(t *testing.T) {
	runs := longtest.Size(2, 20)
	dir, same, delayed := golden.TempDir(t), map[string]int{}, map[string]int{}
	for seed := range uint64(runs) {
		same[noisyHost(t, dir, seed, 1)]++
		delayed[noisyHost(t, dir, seed, 1.2)]++
	}
	require.GreaterOrEqual(t, same["equal"], runs-runs/20)
	require.Equal(t, map[string]int{"slower": runs}, delayed)
}

func TestNoiseAloneRarelyMakesADifferenceWithAnyNumberOfRounds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, rounds := range []int{2, 3, 5, 10, 11, 40} {
		differ := 0
		for range 2000 {
			all := []Result{{Rate: 1}, {Rate: 1}}
			for i := range 2 * rounds {
				all[i%2].Rates = append(all[i%2].Rates, math.Exp(0.3*random.NormFloat64()))
			}
			compare(all)
			if v := all[1].Verdict; v == "faster" || v == "slower" {
				differ++
			}
		}
		require.InDelta(t, 20, differ, 14, rounds)
	}
}

func TestALargeDifferenceInTooFewRoundsIsNotCalledEqual(t *testing.T) {
	all := []Result{{Rate: 100, Rates: []float64{90, 110}}, {Rate: 900, Rates: []float64{1200, 600}}}
	compare(all)
	require.Equal(t, []string{"9.00", "too wide", "unclear"}, verdictCells(all[1]))
	all[1] = Result{Rate: 110, Rates: []float64{130, 90}}
	compare(all)
	require.Equal(t, []string{"1.10", "too wide", "unclear"}, verdictCells(all[1]))
}

// BenchmarkVerdicts compares real puts with themselves, and with puts whose syncs take a fifth longer. It reports the share of
// right verdicts. Run it with -benchtime 20x.
func BenchmarkVerdicts(b *testing.B) {
	for want, delay := range map[string]float64{"equal": 0, "slower": 0.2} {
		b.Run("want="+want, func(b *testing.B) {
			right := 0
			for b.Loop() {
				rep, err := compareCases(b.Context(), &Runner{Each: time.Second, Repeat: 5}, math.MaxInt64, delayedPuts(b, 0), delayedPuts(b, delay))
				require.NoError(b, err)
				b.Log(verdictCells(rep.Results[1]))
				if rep.Results[1].Verdict == want {
					right++
				}
			}
			b.ReportMetric(float64(right)/float64(b.N), "right")
		})
	}
}

// delayedPuts returns the case put, in which each sync takes longer by a share of its time.
func delayedPuts(b *testing.B, share float64) Case {
	cases, err := Select(&Options{Dirs: []string{b.TempDir()}}, "put")
	require.NoError(b, err)
	cases[0].family.open = onFiles(func(ctx context.Context, s *setup) (*Run, error) {
		o := s.options()
		o.FS = faultfs.On(s.fsys, faultfs.Sync, func(c faultfs.Call) error {
			began := time.Now()
			err := c.Do()
			for until := time.Duration(float64(time.Since(began)) * (1 + share)); time.Since(began) < until; { // a sleep is too coarse
				continue
			}
			return err
		})
		s.dir = ""
		return openWriters(ctx, s, o, put)
	})
	return cases[0]
}

func TestVariantsTakeShortTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, order := golden.TempDir(t), ""
		variant := func(name string) Case {
			return fakeDisk(dir, 1, func(time.Duration) time.Duration {
				if !strings.HasSuffix(order, name) {
					order += name
				}
				return ms / 2
			})
		}
		_, err := compareCases(t.Context(), &Runner{Each: 2 * shortestTurn, Repeat: 2, Ramp: -1}, math.MaxInt64, variant("a"), variant("b"), variant("c"))
		require.NoError(t, err)
		require.Equal(t, "abcba"+"cbabc", order[:10])
	})
}

func TestACaseRunsOnForItsP99OrSaysThatItWasTooShort(t *testing.T) {
	for step, want := range map[time.Duration][]string{10 * ms: nil, 100 * ms: {"too short for p99: raise --each"}} {
		synctest.Test(t, func(t *testing.T) {
			rep, err := compareCases(t.Context(), &Runner{Each: time.Second}, math.MaxInt64, fakeDisk(golden.TempDir(t), 1, steady(step)))
			require.NoError(t, err)
			require.Equal(t, want, rep.Results[0].Notes)
			require.Equal(t, want == nil, rep.Results[0].P99 > 0)
		})
	}
}

func TestALogStopsBeforeItFillsTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rep, err := compareCases(t.Context(), &Runner{Each: time.Hour}, besideLog+1<<20, fakeDisk(golden.TempDir(t), 1, steady(ms)))
		require.NoError(t, err)
		require.Less(t, rep.Results[0].Ops*1000, int64(1<<20))
		require.Equal(t, []string{"cut short: little free space"}, rep.Results[0].Notes)
	})
}

func TestAnInterruptKeepsTheFinishedRoundsAndLeavesNoFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		dir := golden.TempDir(t)
		rep, err := compareCases(ctx, &Runner{Each: time.Second, Repeat: 5}, math.MaxInt64, fakeDisk(dir, 1, steady(2*ms)), fakeDisk(dir, 1, steady(ms)))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, []string{"the run ended after 2 of 5 rounds"}, rep.Warnings)
		require.Equal(t, "faster", rep.Results[1].Verdict)
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, left)
	})
}

func TestAComparisonHasATableAndPlots(t *testing.T) {
	cases, err := Select(&Options{Dirs: []string{"=a", "<b>"}, Values: Values{"writers": {int64(1), int64(32), int64(256)}}}, "put")
	require.NoError(t, err)
	var r Report
	for i, rate := range []float64{100, 101, 200, 400, 400, 50} {
		r.Results = append(r.Results, Result{Case: cases[i], Rate: rate, Rates: []float64{0.9 * rate, rate, 1.1 * rate}, P99: ms})
	}
	compare(r.Results)
	var text, html, csv strings.Builder
	require.NoError(t, errors.Join(r.WriteText(&text), r.WriteHTML(&html), r.WriteCSV(&csv)))
	require.Regexp(t, `(?s)Option: Sync.*\n1 +1 +=a +100 +±10% +1.00 +- +- .*\n2 +1 +<b> +101 +±10% +1.01 +0.98..1.04 +equal to 1 .*`+
		`\n5 +256 +=a +400 .* faster, equal to 4 .*\n6 .* 0.50 .* slower .*within the noise`, strings.ReplaceAll(text.String(), "the\n ", "the"))
	require.Regexp(t, `(?s)rate over writers.*dir==a.*dir=&lt;b&gt;.*p99 over writers`, html.String())
	require.Equal(t, 4, strings.Count(html.String(), `<path class="colour`))
	require.Contains(t, csv.String(), ",./=a,faster,1024,32,")
}
