package bench_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/message"
)

var growTo = flag.Int64("bench.grow", 50<<20, "bytes of log that BenchmarkMemory writes")

// BenchmarkMemory fills a store with messages of 1 KiB. It reports the private and the mapped memory of the process
// after a fiftieth of them and at the end. Run it alone, with -benchtime 1x.
func BenchmarkMemory(b *testing.B) {
	onlyWideOrNamed(b)
	for b.Loop() {
		s, err := rocketstore.Open(newDir(b), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: *segment})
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
	onlyWideOrNamed(b)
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
