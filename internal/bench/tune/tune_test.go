package tune

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

const (
	ms   = time.Millisecond
	unit = 300 * ms
)

// fake is a machine that peaks at 400,000 puts a second and keeps the limit up to 150,000, unless change says otherwise.
type fake struct {
	change   func(p plan, f *figures)
	late     time.Duration
	diskBusy float64
	plans    []plan
	took     time.Duration
}

func (m *fake) idle(context.Context) (time.Duration, float64, error) { return m.late, m.diskBusy, nil }

func (m *fake) run(_ context.Context, p plan) (figures, error) {
	time.Sleep(p.fixed + p.flatOut)
	m.plans = append(m.plans, p)
	f := figures{peak: 400_000, Rate: p.rate, Puts: int64(p.rate * p.fixed.Seconds()), P99: 2 * ms, Consumed: 1e8, FromDisk: 1e8}
	if p.rate > 150_000 {
		f.P99 = 50 * ms
	}
	if m.change != nil {
		m.change(p, &f)
	}
	return f, nil
}

func (m *fake) tune(t *testing.T, g Goal) *Result {
	t.Helper()
	g.Sync = rocketstore.SyncInterval // the tests choose among its candidates
	x := tuner{Goal: g.withDefaults(0), machine: m, unit: unit}
	synctest.Test(t, func(t *testing.T) {
		x.start = time.Now()
		require.NoError(t, x.tune(t.Context()))
		m.took = time.Since(x.start)
	})
	require.Contains(t, NewView(&x.Result).Figures(), "limit")
	_, err := json.Marshal(x.Result)
	require.NoError(t, err)
	return &x.Result
}

func TestAdviceFollowsFreshRuns(t *testing.T) {
	for _, tt := range []struct {
		name    string
		peak    float64
		p99     time.Duration
		runs    int // in which Sparse gives these figures
		verdict string
	}{
		{"faster", 520_000, 2 * ms, 99, "Set Sparse: true. It changes the peak rate by +30 %"},
		{"lower latency", 400_000, ms, 99, "better p99"},
		{"too small a gain", 410_000, 2 * ms, 99, "within the noise"},
		{"lucky when it was chosen", 800_000, ms, tryRounds, "within the noise"},
		{"runs overlap", 800_000, ms, tryRounds + checkRounds - 1, "within the noise"},
		{"faster but later", 900_000, 3 * ms, 99, "worse"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := fake{change: func(p plan, f *figures) {
				if p.setting.Field == "Sparse" && tt.runs > 0 {
					f.peak, f.P99, tt.runs = tt.peak, tt.p99, tt.runs-1
				}
			}}
			r := m.tune(t, Goal{})
			require.Contains(t, r.Verdict, tt.verdict)
			require.Equal(t, strings.HasPrefix(r.Verdict, "Set"), strings.Contains(r.Apply.Options, "Sparse"))
			require.Equal(t, r.Advised.Field, m.plans[len(m.plans)-1].setting.Field, "the search uses the advice")
			require.Empty(t, r.Warnings)
		})
	}
}

func TestPeakRateIsTradedOnlyIfTheDefaultsMissTheLimit(t *testing.T) {
	m := fake{change: func(p plan, f *figures) {
		if p.setting.Field == "FlushEvery" {
			f.peak, f.P99 = 200_000, ms
		}
	}}
	require.Empty(t, m.tune(t, Goal{}).Advised.Field)
	require.Contains(t, m.tune(t, Goal{Limit: 2 * ms}).Verdict, "Set FlushEvery: 100 * time.Millisecond. It changes the peak rate by -50 %")
}

func TestNoiseAndDriftAreNotAdvised(t *testing.T) {
	random, advised := rand.New(rand.NewPCG(1, 2)), 0
	for range 300 {
		drift := 1.0
		m := fake{change: func(_ plan, f *figures) {
			drift *= 1.03
			f.peak *= drift * (1 + random.Float64()/3)
			f.P99 = ms + time.Duration(random.Int64N(3e6))
		}}
		if m.tune(t, Goal{}).Advised.Field != "" {
			advised++
		}
	}
	require.LessOrEqual(t, advised, 3)
}

func TestDoubtfulFiguresGiveAWarningAndNoAdvice(t *testing.T) {
	for warning, harm := range map[string]func(*fake, *figures){
		"puts that a p99 needs":    func(_ *fake, f *figures) { f.peak = 4 },
		"other programs took 60 %": func(_ *fake, f *figures) { f.others = 0.6 },
		"the disk was busy":        func(m *fake, _ *figures) { m.diskBusy = 0.9 },
		"the same settings gave":   func(m *fake, f *figures) { f.peak *= float64(1 + len(m.plans)%2*3) },
		"the time ran out":         func(*fake, *figures) { time.Sleep(7 * time.Second) },
	} {
		m := &fake{diskBusy: 0.9} // once is no reason for doubt
		m.change = func(p plan, f *figures) {
			m.diskBusy = 0
			harm(m, f)
			if p.setting.Field == "Sparse" {
				f.peak *= 10
			}
		}
		r := m.tune(t, Goal{})
		require.Contains(t, r.Warnings[0], warning)
		require.False(t, r.Judged)
		require.NotContains(t, r.Apply.Options, "Sparse")
		require.LessOrEqual(t, m.took, totalUnits*unit)
	}
}

func TestSearchFindsTheHighestRate(t *testing.T) {
	for _, knee := range []float64{900, 30_000, 150_000, 700_000} {
		for _, miss := range []Point{{P99: 5 * ms}, {Drain: time.Second}, {LagGrew: true}} {
			r := (&fake{change: func(p plan, f *figures) {
				f.P99 = ms
				if p.rate > knee {
					f.P99, f.Drain, f.LagGrew = miss.P99, miss.Drain, miss.LagGrew
				}
			}}).tune(t, Goal{})
			require.LessOrEqual(t, r.MaxRate, knee)
			require.Greater(t, r.MaxRate, knee/closeEnough)
			require.Contains(t, r.Answer, "under 5ms, while 2 consumers catch up from the disk (2 of 2 runs)")
		}
	}
}

func TestOneLuckyRunIsNotTheAnswer(t *testing.T) {
	lucky := true
	r := (&fake{change: func(p plan, f *figures) {
		if p.rate == 200_000 && lucky {
			f.P99, lucky = ms, false
		}
	}}).tune(t, Goal{})
	require.False(t, lucky)
	require.InDelta(t, 140_000, r.MaxRate, 10_000)
}

func TestATieGetsAThirdRunEvenAboveRatesThatMissed(t *testing.T) {
	x := tuner{unit: unit, Points: []Point{{Rate: 210, Missed: "late"}, {Rate: 560}, {Rate: 560, Missed: "late"}}}
	require.InDelta(t, 560, x.nextRate(false), 0)
}

func TestAnswersSayWhatWasMeasured(t *testing.T) {
	r := (&fake{late: ms}).tune(t, Goal{Limit: ms})
	require.Contains(t, r.Answer, "No rate that was tried keeps p99 under 1ms")
	require.Contains(t, r.Warnings[0], "timer")
	require.Zero(t, r.MaxRate)

	require.Contains(t, new(fake).tune(t, Goal{Rate: 12_345, Consumers: -1}).Answer, "takes 12345 messages a second with p99 under 5ms, without consumers (3 of 3")
	require.Contains(t, new(fake).tune(t, Goal{Rate: 300_000}).Answer, "does not take 300000")
	require.Contains(t, new(fake).tune(t, Goal{Rate: 4}).Answer, "None")

	r = (&fake{change: func(plan, *figures) { time.Sleep(7 * time.Second) }}).tune(t, Goal{Limit: ms})
	require.Contains(t, r.Warnings[1], "the time ran out before the search")

	r = (&fake{change: func(_ plan, f *figures) { f.FromDisk = 0 }}).tune(t, Goal{})
	require.Contains(t, r.Answer, "catch up from memory")
	require.Contains(t, r.Warnings[0], "tmpfs")
}

func TestNoPercentileComesFromTooFewPuts(t *testing.T) {
	r := new(fake).tune(t, Goal{Rate: 100, Limit: ms})
	v := NewView(r)
	require.Equal(t, "-", v.Latency[1][2])
	require.Equal(t, "-", v.Comparison[1][4])
	require.Empty(t, v.Plot(100, 100).Dots)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Contains(t, string(text), `"p99":null`)
	require.Contains(t, string(text), `"p99":[null`)
	require.NotRegexp(t, `"p99":\[?\d`, string(text))
}
