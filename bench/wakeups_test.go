package bench_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
)

// BenchmarkLoneSyncedPut shows what a writer gains by doing the sync itself, which needs [rocketstore.NoTimeout].
func BenchmarkLoneSyncedPut(b *testing.B) {
	onlyNamed(b)
	for _, timeout := range []time.Duration{0, rocketstore.NoTimeout} {
		b.Run(fmt.Sprintf("timeout=%t", timeout == 0), func(b *testing.B) {
			put := openForPuts(b, &rocketstore.Options{Sync: rocketstore.SyncGroup, SyncTimeout: timeout})
			for b.Loop() {
				put()
			}
		})
	}
}

// BenchmarkSteadyPuts puts a message after every 50 µs of other work. With a follower, each put wakes dispatch.
func BenchmarkSteadyPuts(b *testing.B) {
	onlyNamed(b)
	for _, queued := range []func(rocketstore.QueuedUnit){nil, func(rocketstore.QueuedUnit) {}} {
		b.Run(fmt.Sprintf("followed=%t", queued != nil), func(b *testing.B) {
			put, inPuts := openForPuts(b, &rocketstore.Options{Sync: rocketstore.SyncInterval, Queued: queued}), time.Duration(0)
			for b.Loop() {
				due := time.Now().Add(50 * time.Microsecond)
				began := time.Now()
				for began.Before(due) {
					began = time.Now()
				}
				put()
				inPuts += time.Since(began)
			}
			b.ReportMetric(float64(inPuts)/float64(b.N), "ns/put")
		})
	}
}

// openForPuts opens a new store, and returns a function that puts 1 KiB with a context that cannot end.
func openForPuts(b *testing.B, o *rocketstore.Options) (put func()) {
	b.Helper()
	o.SegmentSize = segmentSize()
	s, err := rocketstore.Open(newDir(b), o)
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, s.Abandon()) })
	b.ReportAllocs()
	m := (&bench.Workload{Body: 1 << 10}).Message(0)
	return func() {
		if _, err := s.Put(context.Background(), m); err != nil {
			b.Fatal(err)
		}
	}
}
