package bench_test

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/largestore"
)

var (
	sparseGB = flag.Float64("bench.sparse", 0.02, "GB of generated log with large bodies of zeros, which take no disk space")
	denseGB  = flag.Float64("bench.dense", 0, "GB of generated log with bodies of 1 KiB")
)

// BenchmarkGenerate writes a store as RocketMQ leaves it after a clean stop. Use -bench.keep to keep it.
func BenchmarkGenerate(b *testing.B) {
	onlyNamed(b)
	forQueueCounts(b, func(b *testing.B, queues int) {
		for b.Loop() {
			generate(b, queues)
		}
	})
}

// BenchmarkOpenLarge opens a generated store with a long log after each kind of stop.
func BenchmarkOpenLarge(b *testing.B) {
	onlyNamed(b)
	forQueueCounts(b, func(b *testing.B, queues int) {
		s := &largeStore{b: b, dir: generate(b, queues), queues: queues, totals: map[string]float64{}}
		require.NoError(b, s.syncAll())
		for b.Loop() {
			s.runOpenings()
		}
		s.report()
	})
}

func generate(b *testing.B, queues int) (dir string) {
	b.Helper()
	dir = scaleDir(b)
	spec := largestore.Spec{Queues: queues, SparseBytes: int64(*sparseGB * 1e9), DenseBytes: int64(*denseGB * 1e9)}
	require.NoError(b, largestore.Generate(dir, spec))
	return dir
}
