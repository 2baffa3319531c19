package bench_test

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/largestore"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

var keepIn = flag.String("bench.keep", "", "directory that keeps the generated stores; default: remove them")

// BenchmarkScale generates a store with many queues and reports the time of each phase of its life.
func BenchmarkScale(b *testing.B) {
	onlyNamed(b)
	forQueueCounts(b, func(b *testing.B, queues int) {
		s := &largeStore{b: b, queues: queues, totals: map[string]float64{}}
		for b.Loop() {
			s.dir = scaleDir(b)
			s.runWrites()
			s.runOpenings()
		}
		s.report()
	})
}

// forQueueCounts runs a sub-benchmark for each number in -bench.queues, or for 800.
func forQueueCounts(b *testing.B, run func(b *testing.B, queues int)) {
	b.Helper()
	counts := options.Values.Numbers("queues")
	if counts == nil {
		counts = []int64{800}
	}
	for _, queues := range counts {
		b.Run(fmt.Sprintf("queues=%d", queues), func(b *testing.B) { run(b, int(queues)) })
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

// runWrites creates the store. It compares Close with a bare program.
func (s *largeStore) runWrites() {
	require.NoError(s.b, s.open())
	s.measure("create", s.putRound)
	s.measure("checkpoint", func() error { return s.store.Checkpoint(s.b.Context()) })
	rounds := make([]time.Duration, 9)
	for i := range rounds {
		began := time.Now()
		require.NoError(s.b, s.putRound())
		rounds[i] = time.Since(began)
	}
	slices.Sort(rounds) // the first write after a sync takes a page fault, so report the median
	s.totals["put-ns"] += float64(rounds[len(rounds)/2]) / float64(s.queues)
	require.NoError(s.b, s.store.Sync()) // leaves only the queues for Close
	s.measure("close", s.close)
	s.measure("bare-close", s.writeBare)
}

// writeBare writes a unit of zeros into the first page of each queue, after its end, and syncs once.
func (s *largeStore) writeBare() error {
	unit := make([]byte, consumequeue.UnitSize)
	for i := range s.queues {
		topic, id := largestore.Queue(i)
		f, err := os.OpenFile(filepath.Join(s.dir, "consumequeue", topic, strconv.Itoa(int(id)), mappedfile.SegmentName(0)), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(unit, mappedfile.PageSize-consumequeue.UnitSize)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return s.syncAll()
}

func (s *largeStore) syncAll() error {
	fsys, err := mappedfile.OpenDir(s.dir, nil)
	if err != nil {
		return err
	}
	return errors.Join(mappedfile.SyncAll(fsys), fsys.(io.Closer).Close())
}

// runOpenings opens a cleanly stopped store after each kind of stop.
func (s *largeStore) runOpenings() {
	require.NoError(s.b, os.RemoveAll(filepath.Join(s.dir, layout.Marker))) // RocketMQ leaves no marker
	s.measure("open-foreign", s.open)
	require.NoError(s.b, s.close())

	s.measure("open-clean", s.open)
	require.True(s.b, s.store.Report().Trusted)
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	s.totals["heap-MiB"] += float64(memory.HeapAlloc) / (1 << 20)
	require.NoError(s.b, s.store.Abandon())

	s.measure("open-killed", s.open)
	require.NoError(s.b, s.close())
}

func (s *largeStore) report() {
	for unit, total := range s.totals {
		s.b.ReportMetric(total/float64(s.b.N), unit)
	}
}

func (s *largeStore) measure(phase string, run func() error) {
	began := time.Now()
	require.NoError(s.b, run(), phase)
	s.totals[phase+"-ms"] += time.Since(began).Seconds() * 1000
}

func (s *largeStore) open() (err error) {
	s.store, err = rocketstore.Open(s.dir, &rocketstore.Options{Sync: rocketstore.SyncInterval, Sparse: true, CheckpointEvery: time.Hour})
	return err
}

func (s *largeStore) close() error { return s.store.Close(s.b.Context()) }

// putRound puts a message into each queue and waits until all are readable. The body is short, because new pages of the
// log can cost more than the queues do, and their cost varies.
func (s *largeStore) putRound() error {
	m, end := &message.Message{Body: make([]byte, 16)}, int64(0)
	for i := range s.queues {
		m.Topic, m.QueueID = largestore.Queue(i)
		r, err := s.store.Put(s.b.Context(), m)
		if err != nil {
			return err
		}
		end = r.PhysicalOffset + int64(r.Size)
	}
	return s.store.WaitDispatched(s.b.Context(), end)
}
