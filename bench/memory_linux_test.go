package bench_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

var growTo = flag.Int64("bench.grow", 50<<20, "bytes of log that BenchmarkMemory writes")

// BenchmarkMemory fills a store with messages of 1 KiB. It reports the private and the mapped memory of the process
// after a fiftieth of them and at the end. Run it alone, with -benchtime 1x.
func BenchmarkMemory(b *testing.B) {
	onlyNamed(b)
	for b.Loop() {
		s, err := rocketstore.Open(newDir(b), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: segmentSize()})
		require.NoError(b, err)
		w, n := bench.Workload{Body: 1 << 10}, int64(0)
		grow := func(stage string, size int64) {
			for _, end := s.Bounds(); end < size; _, end = s.Bounds() {
				_, err := s.Put(b.Context(), w.Message(n))
				require.NoError(b, err)
				n++
			}
			b.ReportMetric(residentMiB(b, "RssAnon:"), stage+"-private-MiB")
			b.ReportMetric(residentMiB(b, "RssFile:"), stage+"-mapped-MiB")
		}
		grow("early", *growTo/50)
		grow("end", *growTo)
		require.NoError(b, s.Close(b.Context()))
	}
}

// residentMiB reads one figure of the process's status.
func residentMiB(b *testing.B, field string) float64 {
	b.Helper()
	status, err := os.ReadFile("/proc/self/status")
	require.NoError(b, err)
	_, rest, _ := strings.Cut(string(status), field)
	var kiB float64
	_, err = fmt.Sscan(rest, &kiB)
	require.NoError(b, err)
	return kiB / 1024
}

var waitingTimers = flag.Int("bench.timers", 50_000, "timers that BenchmarkWaitingTimers puts")

// BenchmarkWaitingTimers puts timers that are spread over a year. It reports the highest private memory meanwhile, the time of
// Close, and the time from Open until the store has loaded them all. Run it alone, with -benchtime 1x.
func BenchmarkWaitingTimers(b *testing.B) {
	onlyNamed(b)
	for b.Loop() {
		dir, start, most := newDir(b), time.Now().Add(time.Hour), 0.0
		s := openForTimers(b, dir, nil)
		for i := range *waitingTimers {
			m := message.Message{Topic: "Bench"}
			m.SetDeliverAt(start.Add(rand.N(365 * 24 * time.Hour)))
			_, err := s.Put(b.Context(), &m)
			require.NoError(b, err)
			if i%10_000 == 0 {
				most = max(most, residentMiB(b, "RssAnon:"))
			}
		}
		began := time.Now()
		require.NoError(b, s.Close(b.Context()))
		b.ReportMetric(time.Since(began).Seconds(), "close-s")
		b.ReportMetric(max(most, residentMiB(b, "RssAnon:")), "most-private-MiB")
		debug.FreeOSMemory()
		began = time.Now()
		s = openForTimers(b, dir, nil)
		require.EqualValues(b, *waitingTimers, countTimers(s))
		b.ReportMetric(time.Since(began).Seconds(), "open-s")
		b.ReportMetric(residentMiB(b, "RssAnon:"), "opened-private-MiB")
		require.NoError(b, s.Abandon())
	}
}

var waitingJobs = flag.Int("bench.jobs", 20_000, "jobs that wait in BenchmarkWaitingJobs")

// BenchmarkWaitingJobs closes and opens a store whose jobs wait. Opening ends when a new job is received. Each step reports its
// processor time, and the most private memory meanwhile. Run it alone, with -benchtime 1x.
func BenchmarkWaitingJobs(b *testing.B) {
	onlyNamed(b)
	for _, kind := range []string{"retry", "key", "timed"} {
		b.Run(kind, func(b *testing.B) {
			for b.Loop() {
				w := &waitingRoom{b: b, dir: newDir(b), kind: kind}
				w.open()
				w.fill()
				measureStep(b, "close", w.close)
				measureStep(b, "open", func() {
					w.open()
					w.pass()
				})
				w.close()
			}
		})
	}
}

type waitingRoom struct {
	b         *testing.B
	dir, kind string
	store     *rocketstore.Store
	queue     *workqueue.Queue
}

func (w *waitingRoom) open() {
	var err error
	w.store, err = rocketstore.Open(w.dir, &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: segmentSize()})
	require.NoError(w.b, err)
	w.queue, err = workqueue.Open(w.store, "Bench", "workers", &workqueue.Options{OrderByKey: w.kind == "key"})
	require.NoError(w.b, err)
}

func (w *waitingRoom) close() {
	require.NoError(w.b, w.store.Close(w.b.Context()))
	w.store, w.queue = nil, nil
}

func (w *waitingRoom) put(m *message.Message) {
	_, err := w.store.Put(w.b.Context(), m)
	require.NoError(w.b, err)
}

func (w *waitingRoom) receive(n int) []*workqueue.Job {
	jobs, err := w.queue.Receive(w.b.Context(), n)
	require.NoError(w.b, err)
	return jobs
}

// pass finishes a new job, so the group has read all earlier messages.
func (w *waitingRoom) pass() {
	w.put(&message.Message{Topic: "Bench"})
	require.NoError(w.b, w.receive(1)[0].Ack(w.b.Context()))
}

func (w *waitingRoom) fill() {
	for range *waitingJobs {
		m := message.Message{Topic: "Bench", Body: make([]byte, 100)}
		require.NoError(w.b, m.SetOrderKey("one"))
		if w.kind == "timed" {
			m.SetDeliverAt(time.Now().Add(time.Hour))
		}
		w.put(&m)
	}
	for failures := map[string]int{"retry": *waitingJobs, "key": 1}[w.kind]; failures > 0; {
		for _, j := range w.receive(min(32, failures)) {
			require.NoError(w.b, j.Fail(w.b.Context(), errors.New("the server is down"), time.Hour))
			failures--
		}
	}
	w.pass()
}

func measureStep(b *testing.B, name string, step func()) {
	debug.FreeOSMemory()
	var before, after syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	done, most := make(chan struct{}), 0.0
	go func() {
		defer close(done)
		step()
	}()
	for running := true; running; {
		select {
		case <-done:
			running = false
		case <-time.After(20 * time.Millisecond):
		}
		most = max(most, residentMiB(b, "RssAnon:"))
	}
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
	spent := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	b.ReportMetric(time.Duration(spent).Seconds(), name+"-cpu-s")
	b.ReportMetric(most, name+"-private-MiB")
}
