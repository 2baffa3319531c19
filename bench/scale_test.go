package bench_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/message"
)

var (
	queueCounts = flag.String("bench.queues", "800", "numbers of queues for BenchmarkScale, separated by commas")
	keepIn      = flag.String("bench.keep", "", "directory that keeps the stores of BenchmarkScale; default: remove them")
)

// BenchmarkScale generates a store with many queues and reports the time of each phase of its life.
func BenchmarkScale(b *testing.B) {
	forQueueCounts(b, func(b *testing.B, queues int) {
		totals := map[string]float64{}
		for b.Loop() {
			s := &largeStore{b: b, dir: scaleDir(b), queues: queues, totals: totals}
			s.runPhases()
		}
		for unit, total := range totals {
			b.ReportMetric(total/float64(b.N), unit)
		}
	})
}

// forQueueCounts runs a sub-benchmark for each number in -bench.queues.
func forQueueCounts(b *testing.B, run func(b *testing.B, queues int)) {
	b.Helper()
	for count := range strings.SplitSeq(*queueCounts, ",") {
		queues, err := strconv.Atoi(count)
		require.NoError(b, err, "-bench.queues")
		require.Positive(b, queues, "-bench.queues")
		b.Run(fmt.Sprintf("queues=%d", queues), func(b *testing.B) { run(b, queues) })
	}
}

func scaleDir(b *testing.B) string {
	b.Helper()
	if *keepIn == "" {
		return b.TempDir()
	}
	kept, err := os.MkdirTemp(*keepIn, "store")
	require.NoError(b, err)
	b.Log("keeping", kept)
	return kept
}

// largeStore is a generated store with eight queues in each topic.
type largeStore struct {
	b      *testing.B
	dir    string
	queues int
	store  *rocketstore.Store
	totals map[string]float64 // by unit of the metric
}

func (s *largeStore) runPhases() {
	require.NoError(s.b, s.open())
	s.measure("create", s.putRound)
	s.measure("checkpoint", func() error { return s.store.Checkpoint(s.b.Context()) })
	require.NoError(s.b, s.putRound()) // the first write after a sync takes a page fault
	s.measure("round", s.putRound)
	s.measure("close", s.close)

	s.measure("open-clean", s.open)
	require.True(s.b, s.store.Report().Trusted)
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	s.totals["heap-MiB"] += float64(memory.HeapAlloc) / (1 << 20)
	require.NoError(s.b, s.close())

	require.NoError(s.b, os.Remove(filepath.Join(s.dir, config.MarkerFile))) // RocketMQ leaves no note
	s.measure("open-foreign", s.open)
	require.NoError(s.b, s.store.Abandon())
	s.measure("open-killed", s.open)
	require.NoError(s.b, s.close())
}

func (s *largeStore) measure(phase string, run func() error) {
	began := time.Now()
	require.NoError(s.b, run(), phase)
	s.totals[phase+"-ms"] += time.Since(began).Seconds() * 1000
}

func (s *largeStore) open() (err error) {
	s.store, err = rocketstore.Open(s.dir, &rocketstore.Options{Sparse: true, CheckpointEvery: time.Hour})
	return err
}

func (s *largeStore) close() error { return s.store.Close(s.b.Context()) }

// putRound puts a message of 1 KiB into each queue and waits until all are readable.
func (s *largeStore) putRound() error {
	body, end := make([]byte, 1024), int64(0)
	for i := range s.queues {
		r, err := s.store.Put(s.b.Context(), &message.Message{Topic: fmt.Sprint("Topic", i/8), QueueID: int32(i % 8), Body: body})
		if err != nil {
			return err
		}
		end = r.PhysicalOffset + int64(r.Size)
	}
	return s.store.WaitDispatched(s.b.Context(), end)
}
