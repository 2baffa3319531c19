package tune

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

// BenchmarkBesideReaders tells the store's part in the latency of puts from the machine's. Beside the same two lagging consumers,
// it lets a store and a bare append take turns at each rate. The figures are medians of the runs; use -benchtime 5x.
func BenchmarkBesideReaders(b *testing.B) {
	goal := Goal{Sync: rocketstore.SyncInterval}.withDefaults(0) // the bare append does not wait for the disk either
	r := &rig{Goal: goal, Dir: b.TempDir(), Profile: workload.Default(), SegmentSize: 64 << 20, Unit: 300 * ms}
	require.NoError(b, r.open(b.Context()))
	defer func() { require.NoError(b, r.close()) }()
	for _, rate := range []float64{25e3, 50e3, 70e3, 100e3, 140e3, 200e3} {
		b.Run(fmt.Sprintf("rate=%.0fk", rate/1000), func(b *testing.B) {
			p := plan{rate: rate, fixed: 4 * r.Unit}
			var store, bare []Point
			for b.Loop() {
				f, err := r.run(b.Context(), p)
				require.NoError(b, err)
				store = append(store, f.Point)
				point, err := r.runBare(b.Context(), p)
				require.NoError(b, err)
				bare = append(bare, point)
			}
			b.ReportMetric(0, "ns/op")
			reportPoints(b, "store", store)
			reportPoints(b, "bare", bare)
		})
	}
}

func reportPoints(b *testing.B, who string, points []Point) {
	var p99, read []float64
	for _, p := range points {
		p99 = append(p99, p.P99.Seconds()*1000)
		read = append(read, p.Consumed/1e6)
	}
	b.ReportMetric(Median(p99), who+"-p99-ms")
	b.ReportMetric(Median(read), who+"-read-MB/s")
}

// runBare is rig.run without a store. Each put is one write to a file, which is synced as often as the log.
func (r *rig) runBare(ctx context.Context, p plan) (Point, error) {
	f, err := os.Create(filepath.Join(r.home, "bare"))
	if err != nil {
		return Point{}, err
	}
	synced := make(chan error)
	go func() {
		var err error
		for tick := time.Tick(FlushEvery); ; {
			select {
			case <-tick:
				err = errors.Join(err, f.Sync())
			case synced <- err:
				return
			}
		}
	}()
	record := make([]byte, recordOverhead)
	stop := r.startConsumers(ctx, p.rate)
	point, err := r.atFixedRate(ctx, p, func(writer int) error {
		record = append(record[:recordOverhead], r.sources[writer].Next().Body...)
		_, err := f.Write(record)
		return err
	})
	err = errors.Join(err, <-synced, f.Sync(), stop(&point), f.Close(), os.Remove(f.Name()))
	return point, err
}
