package bench

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
)

const ms = time.Millisecond

// fakeDisk is a case whose steps take the time that latency returns, by the time since it was opened.
func fakeDisk(dir string, writers int, latency func(since time.Duration) time.Duration) Case {
	return Case{Name: "device/how=fake", Dir: dir, family: &family{open: func(context.Context, *setup) (*Run, error) {
		start := time.Now()
		step := func(int) error {
			time.Sleep(latency(time.Since(start)))
			return nil
		}
		return &Run{Bytes: 1000, Writers: writers, Step: step, Close: func() error { return nil }}, nil
	}}}
}

func steady(step time.Duration) func(time.Duration) time.Duration {
	return func(time.Duration) time.Duration { return step }
}

func TestTheRampIsNotMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeDisk(golden.TempDir(t), 1, func(since time.Duration) time.Duration {
			if since < 100*ms {
				return 10 * ms
			}
			return ms
		})
		rep, err := compareCases(t.Context(), &Runner{Each: time.Second}, math.MaxInt64, c)
		require.NoError(t, err)
		require.EqualValues(t, 1000, rep.Results[0].Ops)
		require.Equal(t, ms, rep.Results[0].Max)
	})
}

func TestPercentilesNeedEnoughSteps(t *testing.T) {
	for steps, want := range map[int64][3]bool{9: {}, 10: {true}, 199: {true}, 200: {true, true}, 1999: {true, true}, 2000: {true, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			c := fakeDisk(golden.TempDir(t), 1, steady(ms))
			run, err := c.Open(t.Context(), "")
			require.NoError(t, err)
			res, err := run.Drive(func(begun int64) bool { return begun < steps })
			require.NoError(t, err)
			require.Equal(t, want, [3]bool{res.P50 > 0, res.P99 > 0, res.P999 > 0}, steps)
		})
	}
}

func TestFiguresAreDerivedAndUnknownOnesAreNotZeroInAnyFormat(t *testing.T) {
	r := &Report{Results: []Result{
		{Name: "a", Ops: 50, Seconds: 1, Rate: 50, P50: ms, Written: 9},
		{Name: "b", Ops: 100, Seconds: 2, Rate: 50, Bytes: 1e5, Max: ms, CPU: ms, Written: 3e7, Syncs: 20, SyncsCounted: true},
	}}
	text, err := json.Marshal(r.Results)
	require.NoError(t, err)
	require.Regexp(t, `"p50":1000000,"p99":null,"p999":null.*"syncsPerSecond":null,"writtenPerByte":null}.*"cpuPerOp":10000,.*"opsPerSync":5,`, string(text))

	var table, csv, html strings.Builder
	require.NoError(t, errors.Join(r.WriteText(&table), r.WriteCSV(&csv), r.WriteHTML(&html)))
	require.Regexp(t, `max +cpu/op +syncs/s +ops/sync +written\na +50.0 +- +- +1ms( +-){7}\nb +50.0 +- +5.00( +-){3} +1ms +10µs +10.0 +5.00 +3.00\n`, table.String())
	require.Regexp(t, `\na,+50,1,50,+1000000,+\nb,+100,2,50,+5000000,+1000000,10000,10,5,3\n`, csv.String())
	require.Regexp(t, `(?s)"p50">1ms<.*"p99">-<.*"syncs/s">-<.*"syncs/s">10.0<`, html.String())
}

// The disk is fast for 3 s, hangs for 2.5 s, and is then four times slower.
func TestALongRunShowsAStallAndASlowdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeDisk(golden.TempDir(t), 2, func(since time.Duration) time.Duration {
			switch {
			case since < 3*time.Second:
				return ms
			case since < 4*time.Second:
				return 2500 * ms
			}
			return 4 * ms
		})
		rep, err := compareCases(t.Context(), &Runner{Each: 8 * time.Second, Ramp: -1, Interval: time.Second}, math.MaxInt64, c)
		require.NoError(t, err)
		require.Len(t, rep.Intervals, 8)
		ops := int64(0)
		for i, rate := range []float64{2000, 2000, 2000, 0, 0, 250, 500, 500} {
			require.InDelta(t, i+1, rep.Intervals[i].End, 0.01)
			require.InDelta(t, rate, rep.Intervals[i].Rate, 4, i)
			ops += rep.Intervals[i].Ops
		}
		require.Equal(t, rep.Results[0].Ops, ops)
		require.Zero(t, rep.Intervals[4].P99)
		require.InEpsilon(t, 4*ms, rep.Intervals[7].P99, 0.04)

		line := rep.timelines()[0]
		rate, p99 := line.Plots[0].Lines[0].Path, line.Plots[1].Lines[0].Path
		require.Regexp(t, `^The rate was 2.0 k/s in the first 1s, and 50\d/s in the last 1s.* In 2 of 8 intervals`, line.Summary)
		require.Contains(t, rate, "V1000.0H625.0", "the stall lies on the axis")
		require.Equal(t, 2, strings.Count(p99, "M"), "the p99 has a gap")
		var html strings.Builder
		require.NoError(t, rep.WriteHTML(&html))
		require.Contains(t, html.String(), rate)
		require.Contains(t, html.String(), p99)
	})
}

func TestAnInterruptedLongRunKeepsItsIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*ms)
		defer cancel()
		rep, err := compareCases(ctx, &Runner{Each: time.Hour, Ramp: -1, Interval: time.Second}, math.MaxInt64, fakeDisk(golden.TempDir(t), 1, steady(ms)))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Len(t, rep.Intervals, 3)
	})
}

func TestAFailedWriterStopsTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := errors.New("the disk is full")
		var steps atomic.Int64
		run := &Run{Writers: 2, Step: func(int) error {
			time.Sleep(ms)
			if steps.Add(1) == 5 {
				return full
			}
			return nil
		}}
		_, err := run.Drive(func(begun int64) bool { return begun < 1000 })
		require.ErrorIs(t, err, full)
		require.Less(t, steps.Load(), int64(10))
	})
}

func TestTimeAxesHaveFewRoundLabels(t *testing.T) {
	for length, want := range map[time.Duration]string{
		300 * ms: "50ms", 10 * time.Second: "2s", 150 * time.Second: "30s", 10 * time.Minute: "2m", time.Hour: "10m", 24 * time.Hour: "5h",
	} {
		require.Equal(t, want, shortClock(timeStep(length.Seconds())), length)
	}
}
