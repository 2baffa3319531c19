package bench

import (
	"context"
	"encoding/json"
	"errors"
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
func fakeDisk(writers int, latency func(since time.Duration) time.Duration) Case {
	return Case{Name: "device/how=fake", Ops: 1, Bytes: 1000, Writers: writers, open: func(context.Context, string) (*Run, error) {
		start := time.Now()
		step := func(int) error {
			time.Sleep(latency(time.Since(start)))
			return nil
		}
		return &Run{Step: step, Close: func() error { return nil }}, nil
	}}
}

func TestTheRampIsNotMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeDisk(1, func(since time.Duration) time.Duration {
			if since < 100*ms {
				return 10 * ms
			}
			return ms
		})
		res, err := c.measure(t.Context(), "", timing{ramp: defaultRamp(time.Second), length: time.Second})
		require.NoError(t, err)
		require.EqualValues(t, 1000, res.Ops)
		require.InEpsilon(t, ms, res.P99, 0.04)
	})
}

func TestPercentilesNeedEnoughSteps(t *testing.T) {
	for steps, want := range map[int64][3]bool{9: {}, 10: {true}, 199: {true}, 200: {true, true}, 1999: {true, true}, 2000: {true, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			c := fakeDisk(1, func(time.Duration) time.Duration { return ms })
			run, err := c.Open(t.Context(), "")
			require.NoError(t, err)
			res, err := c.Drive(run, func(begun int64) bool { return begun < steps })
			require.NoError(t, err)
			require.Equal(t, want, [3]bool{res.P50 > 0, res.P99 > 0, res.P999 > 0}, steps)
		})
	}
}

func TestUnknownFiguresAreNotZeroInAnyFormat(t *testing.T) {
	r := &Report{Results: []Result{
		{Name: "read/x=1", Ops: 50, Seconds: 1, Rate: 50, P50: ms},
		{Name: "read/x=2", Ops: 50, Seconds: 1, Rate: 50, P50: ms, SyncsCounted: true},
	}}
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Regexp(t, `"p50":1000000,"p99":null,"p999":null,"syncsPerOp":null}.*"syncsPerOp":0}`, string(text))
	var back Report
	require.NoError(t, json.Unmarshal(text, &back))
	require.Equal(t, r.Results, back.Results)

	var csv, html strings.Builder
	require.NoError(t, errors.Join(r.WriteCSV(&csv), r.WriteHTML(&html)))
	require.Contains(t, csv.String(), "\nread/x=1,,1.000000,50,50.0,,1000000,,,\nread/x=2,,1.000000,50,50.0,,1000000,,,0\n")
	require.Regexp(t, `(?s)"MB/s">-<.*"p50">1ms<.*"p99">-<.*"p999">-<.*"syncs/op">-<.*"syncs/op">0<`, html.String())
}

// The disk is fast for 3 s, hangs for 2.5 s, and is then four times slower.
func TestALongRunShowsAStallAndASlowdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakeDisk(2, func(since time.Duration) time.Duration {
			switch {
			case since < 3*time.Second:
				return ms
			case since < 4*time.Second:
				return 2500 * ms
			}
			return 4 * ms
		})
		r, rep := &Runner{Dir: golden.TempDir(t), Each: 8 * time.Second, Ramp: -1}, &Report{}
		require.NoError(t, r.measure(t.Context(), rep, []Case{c}, time.Second, true))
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
		require.Regexp(t, `^The rate was 2.0 k/s in the first 1s, and 50\d/s in the last 1s.* In 2 of 8 intervals`, line.Summary)
		require.Contains(t, line.Rate, "V1000.0H625.0", "the stall lies on the axis")
		require.Equal(t, 2, strings.Count(line.P99, "M"), "the p99 has a gap")
		var html strings.Builder
		require.NoError(t, rep.WriteHTML(&html))
		require.Contains(t, html.String(), line.Rate)
		require.Contains(t, html.String(), line.P99)
	})
}

func TestAnInterruptedLongRunKeepsItsIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*ms)
		defer cancel()
		r, rep := &Runner{Dir: golden.TempDir(t), Each: time.Hour, Ramp: -1}, &Report{}
		err := r.measure(ctx, rep, []Case{fakeDisk(1, func(time.Duration) time.Duration { return ms })}, time.Second, true)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Len(t, rep.Intervals, 3)
	})
}

func TestAFailedWriterStopsTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := errors.New("the disk is full")
		var steps atomic.Int64
		run := &Run{Step: func(int) error {
			time.Sleep(ms)
			if steps.Add(1) == 5 {
				return full
			}
			return nil
		}}
		_, err := (&Case{Ops: 1, Writers: 2}).Drive(run, func(begun int64) bool { return begun < 1000 })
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
