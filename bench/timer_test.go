package bench_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench/histogram"
	"github.com/rocketstore/rocketstore/message"
)

func openForTimers(b *testing.B, dir string, now func() int64) *rocketstore.Store {
	s, err := rocketstore.Open(dir, &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: segmentSize(), Now: now})
	require.NoError(b, err)
	b.Cleanup(func() { _ = s.Close(context.Background()) })
	return s
}

// BenchmarkTimer puts timed messages of 128 bytes, and then lets all of them be due at once. ns/op covers both parts.
func BenchmarkTimer(b *testing.B) {
	onlyNamed(b)
	var ahead atomic.Int64
	s := openForTimers(b, newDir(b), func() int64 { return time.Now().UnixMilli() + ahead.Load() })
	m := &message.Message{Topic: "Bench", Body: make([]byte, 128)}
	m.SetDeliverAt(time.Now().Add(time.Hour))
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		if _, err := s.Put(b.Context(), m); err != nil {
			b.Fatal(err)
		}
	}
	require.EqualValues(b, b.N, countTimers(s))
	puts := b.Elapsed()
	ahead.Store(time.Hour.Milliseconds())
	m.SetDeliverAt(time.Now().Add(2 * time.Hour))
	_, err := s.Put(b.Context(), m) // the store looks at the clock again
	require.NoError(b, err)
	for countTimers(s) > 1 {
		time.Sleep(10 * time.Millisecond)
	}
	b.ReportMetric(float64(puts)/float64(b.N), "put-ns/op")
	b.ReportMetric(float64(b.Elapsed()-puts)/float64(b.N), "drain-ns/op")
}

// BenchmarkTimerLateness reports how long after their times a reader gets timers that are 7 ms apart.
func BenchmarkTimerLateness(b *testing.B) {
	onlyNamed(b)
	s, start := openForTimers(b, newDir(b), nil), time.Now().Add(100*time.Millisecond)
	for i := range b.N {
		m := &message.Message{Topic: "Bench"}
		m.SetDeliverAt(start.Add(time.Duration(i) * 7 * time.Millisecond))
		_, err := s.Put(b.Context(), m)
		require.NoError(b, err)
	}
	var late []float64
	for r, err := range s.Tail(b.Context(), "Bench", 0, 0) {
		require.NoError(b, err)
		due, err := strconv.ParseInt(r.Message().Property(message.PropertyTimerDeliverMillis), 10, 64)
		require.NoError(b, err)
		if late = append(late, 1000*time.Since(time.UnixMilli(due)).Seconds()); len(late) == b.N {
			break
		}
	}
	slices.Sort(late)
	b.ReportMetric(late[0], "min-ms")
	if histogram.Enough(int64(len(late)), 0.99) {
		b.ReportMetric(late[len(late)*99/100], "p99-ms")
	}
	b.ReportMetric(late[len(late)-1], "max-ms")
}

// countTimers waits for a current count, which takes long with millions of timers.
func countTimers(s *rocketstore.Store) int64 {
	for {
		if stats := s.Stats(); !stats.Stale {
			return stats.Timers
		}
	}
}
