package bench_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/bench"
)

var growTo = flag.Int64("bench.grow", 50<<20, "bytes of log that BenchmarkMemory writes")

// BenchmarkMemory fills a store with messages of 1 KiB. It reports the private and the mapped memory of the process
// after a fiftieth of them and at the end. Run it alone, with -benchtime 1x.
func BenchmarkMemory(b *testing.B) {
	for b.Loop() {
		s, err := rocketstore.Open(newDir(b), &rocketstore.Options{SegmentSize: *segment})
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
