package bench_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// BenchmarkDiskTaken reports the disk that an open store with default sizes takes for keyed messages of 1 KiB.
// Run it with -benchtime 1x.
func BenchmarkDiskTaken(b *testing.B) {
	onlyNamed(b)
	for _, messages := range []int64{1, 1000, 100_000} {
		b.Run(fmt.Sprint("messages=", messages), func(b *testing.B) {
			for b.Loop() {
				dir, w := newDir(b), bench.Workload{Body: 1 << 10}
				s, err := rocketstore.Open(dir, &rocketstore.Options{Sync: rocketstore.SyncInterval})
				require.NoError(b, err)
				for n := range messages {
					_, err := s.Put(b.Context(), w.Message(n))
					require.NoError(b, err)
				}
				require.NoError(b, s.Checkpoint(b.Context()))
				_, end := s.Bounds()
				b.ReportMetric(float64(end)/(1<<20), "log-MiB")
				b.ReportMetric(float64(golden.Blocks(b, dir))/(1<<20), "disk-MiB")
				require.NoError(b, s.Close(b.Context()))
			}
		})
	}
}
