package workload_test

import (
	"bytes"
	"compress/flate"
	"slices"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

func TestNoSectorOfNoiseRepeats(t *testing.T) {
	for _, size := range []int{512, 4096, 300 << 10} {
		seen := map[string]bool{}
		for _, noise := range workload.Noises(size, 2) {
			for written := 0; written < 1<<20; written += size {
				for sector := range slices.Chunk(noise.Next(size), 512) {
					require.False(t, seen[string(sector)], size)
					seen[string(sector)] = true
				}
			}
		}
	}
}

func TestBodiesDoNotCompressTogether(t *testing.T) {
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.DefaultCompression)
	require.NoError(t, err)
	source, written := workload.Default().Source(1), 0
	for written < 512<<10 {
		n, err := w.Write(source.Next().Body)
		require.NoError(t, err)
		written += n
	}
	require.NoError(t, w.Close())
	require.GreaterOrEqual(t, packed.Len(), written)
}

func TestPagesOfNoiseAreAligned(t *testing.T) {
	noise := workload.NewNoise(1, 12<<10, 4096)
	for range 3 {
		require.Zero(t, uintptr(unsafe.Pointer(&noise.Next(12 << 10)[0]))%4096)
	}
}

func BenchmarkNoise(b *testing.B) {
	noise := workload.NewNoise(1, 1<<10, 1)
	b.ReportAllocs()
	for b.Loop() {
		noise.Next(1 << 10)
	}
}
