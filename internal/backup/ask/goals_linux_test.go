package ask_test

import (
	"context"
	"math"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func cpuSeconds(b *testing.B) float64 {
	b.Helper()
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}

// BenchmarkPack compares a full pack with plain zstd of the same log. The steps run in turns, and each counts with its best round.
func BenchmarkPack(b *testing.B) {
	keys, err := pack.ParseKeys([]byte(strings.Repeat("7", 64)))
	require.NoError(b, err)
	b.Run("bodies=json", func(b *testing.B) { comparePack(b, false, nil) })
	b.Run("bodies=json/encrypted", func(b *testing.B) { comparePack(b, false, keys) })
	b.Run("bodies=random", func(b *testing.B) { comparePack(b, true, nil) })
}

func comparePack(b *testing.B, noise bool, keys *pack.Keys) {
	b.Helper()
	log := (&orders{noise: noise}).segment(0, pack.FullSize)
	in := pack.Input{Kind: pack.Full, Log: log, SegmentSize: pack.FullSize, BreaksBatch: new(batchlog.Span).Breaks}
	w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	require.NoError(b, err)
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	require.NoError(b, err)
	defer r.Close()
	var name pack.Name
	var object, plain, back []byte
	e, z := pack.Encoder{Keys: keys}, pack.Decoder{Keys: keys}
	best := []float64{math.Inf(1), math.Inf(1), math.Inf(1), math.Inf(1)}
	for b.Loop() {
		for i, step := range []func(){
			func() { name, object, err = e.Encode(in) },
			func() { plain = w.EncodeAll(log, plain[:0]) },
			func() { _, _, err = z.Decode(name, object) },
			func() { back, err = r.DecodeAll(plain, back[:0]) },
		} {
			began := cpuSeconds(b)
			step()
			best[i] = min(best[i], (cpuSeconds(b)-began)*(1<<30)/pack.FullSize)
			require.NoError(b, err)
		}
	}
	b.ReportMetric(float64(len(log))/float64(len(object)), "compression")
	b.ReportMetric(float64(len(plain))/float64(len(object)), "compression/plain")
	b.ReportMetric(best[0], "pack-s/GiB")
	b.ReportMetric(best[0]/best[1], "pack/plain")
	b.ReportMetric(best[2], "unpack-s/GiB")
	b.ReportMetric(best[2]/best[3], "unpack/plain")
}

// BenchmarkFetch counts what a queue, a key and a restore fetch of four full packs.
func BenchmarkFetch(b *testing.B) {
	bucket := backedUp(b, 4, pack.FullSize)
	for name, f := range map[string]find.Filter{"queue": {Topic: "Orders7", Queue: new(int32(3))}, "key": {Key: "order-200000"}} {
		b.Run("ask="+name, func(b *testing.B) {
			for b.Loop() {
				d := open(b, bucket)
				bucket.Reset()
				_, size, err := matches(b, d, f)
				require.NoError(b, err)
				b.ReportMetric(float64(size), "returned-B")
				b.ReportMetric(float64(bucket.Counts().GetBytes), "fetched-B")
				b.ReportMetric(float64(bucket.Counts().Gets), "GETs")
			}
		})
	}
	b.Run("ask=restore", func(b *testing.B) {
		gets := 0
		bucket.SetHook(func(_ context.Context, op buckettest.Op, name string) error {
			if op == buckettest.Get && strings.HasPrefix(name, "log/") {
				gets++
			}
			return nil
		})
		for b.Loop() {
			bucket.Reset()
			_, err := backups.New(bucket, nil).Restore(b.Context(), filepath.Join(b.TempDir(), "new"), backup.Point{}, nil)
			require.NoError(b, err)
		}
		b.ReportMetric(float64(bucket.Counts().GetBytes), "fetched-B")
		b.ReportMetric(float64(gets)/float64(b.N), "GETs")
	})
}
