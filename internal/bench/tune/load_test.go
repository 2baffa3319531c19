package tune

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// thousand is a thousand puts in a second, each of which takes cost.
func thousand(writers int, cost time.Duration) *pacedLoad {
	return &pacedLoad{
		Writers: writers, Length: time.Second, Grace: 100 * ms, Sleep: time.Sleep,
		Gap: func() time.Duration { return ms },
		Put: func(int) error { time.Sleep(cost); return nil },
	}
}

func run(t *testing.T, l *pacedLoad) *loadOutcome {
	t.Helper()
	out, err := l.Run(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1000, out.Times.Count())
	return out
}

func TestAStallShowsInAllPutsDueDuringIt(t *testing.T) {
	for _, writers := range []int{1, 8} {
		synctest.Test(t, func(t *testing.T) {
			l, start := thousand(writers, 0), time.Now()
			l.Put = func(int) error {
				if now := time.Since(start); now >= 300*ms {
					time.Sleep(500*ms - now)
				}
				return nil
			}
			out := run(t, l)
			require.Zero(t, out.Times.At(0.799))
			for q, want := range map[float64]time.Duration{0.8: ms, 0.9: 101 * ms, 1: 200 * ms} {
				require.InEpsilon(t, want, out.Times.At(q), 0.04)
			}
		})
	}
}

func TestUnsentPutsCountAndTheRunEndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		out := run(t, thousand(1, 250*ms))
		require.EqualValues(t, 995, out.Unsent)
		require.InEpsilon(t, 750*ms, out.Times.At(0.5), 0.04)
		require.Equal(t, 1250*ms, time.Since(start))
	})
}

func TestWritersOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.InEpsilon(t, 4*ms, run(t, thousand(5, 4*ms)).Times.At(1), 0.04)
	})
}

func TestACoarseTimerDelaysPutsButKeepsTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := thousand(1, 0)
		l.Sleep = func(time.Duration) { time.Sleep(16 * ms) }
		out := run(t, l)
		require.Zero(t, out.Unsent)
		require.InEpsilon(t, 15*ms, out.Times.At(1), 0.04)
	})
}

func TestABurstQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := thousand(1, ms/2), 0
		l.Gap = func() time.Duration {
			n++
			if n%100 == 0 {
				return 100 * ms
			}
			return 0
		}
		require.InEpsilon(t, 50*ms, run(t, l).Times.At(1), 0.04)
	})
}

func TestAnErrorOrAnInterruptEndsTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := thousand(4, 0), time.Now()
		l.Gap = func() time.Duration { return time.Hour }
		ctx, cancel := context.WithTimeout(t.Context(), 10*ms)
		defer cancel()
		_, err := l.Run(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		l.Put = func(int) error { return io.ErrShortWrite }
		_, err = l.Run(t.Context())
		require.ErrorIs(t, err, io.ErrShortWrite)
		require.LessOrEqual(t, time.Since(start), 100*ms)
	})
}

// BenchmarkLoad measures what the schedule adds to a put that is due.
func BenchmarkLoad(b *testing.B) {
	l := thousand(1, 0)
	l.Length, l.Grace, l.Gap = time.Duration(b.N), time.Hour, func() time.Duration { return 1 }
	b.ReportAllocs()
	_, err := l.Run(b.Context())
	require.NoError(b, err)
}

// BenchmarkSleep measures how long a sleep of 100 µs takes.
func BenchmarkSleep(b *testing.B) {
	timer := NewTimer()
	defer timer.Close()
	for name, sleep := range map[string]func(time.Duration){"by=Timer": timer.Sleep, "by=time": time.Sleep} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				sleep(ms / 10)
			}
		})
	}
}
