package bench_test

// Benchmarks run in the order of their files' names, and the advice must come last.

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

var (
	tuneEach      = flag.Duration("bench.each", 0, "BenchmarkTune takes about 135 times as long; default 300ms, or 10ms if -benchtime is a count")
	tuneSync      = flag.String("bench.sync", "group", "durability to tune for: group waits for the disk, interval does not")
	tuneLimit     = flag.Duration("bench.p99", 5*time.Millisecond, "limit for the 99th percentile of a put's latency")
	tuneConsumers = flag.Int("bench.consumers", -1, "consumers that catch up from the disk; -1: the workload's lagging groups, or 2")
	tuneWriters   = flag.Int("bench.writers", 0, "puts that may be under way; default 64, or 1 with -bench.sync interval")
	tuneRate      = flag.Float64("bench.rate", 0, "measure this many messages a second instead of searching")
	tuneHTML      = flag.String("bench.html", "", "write the plot and the advice of BenchmarkTune to this file")
)

func tuneRunner(b *testing.B) *bench.Runner {
	policy, ok := map[string]rocketstore.SyncPolicy{"interval": rocketstore.SyncInterval, "group": rocketstore.SyncGroup}[*tuneSync]
	if !ok {
		b.Fatalf("-bench.sync is %q, want group or interval", *tuneSync)
	}
	each := 300 * time.Millisecond
	if strings.HasSuffix(flag.Lookup("test.benchtime").Value.String(), "x") {
		each = 10 * time.Millisecond
	}
	goal := tune.Goal{Sync: policy, Limit: *tuneLimit, Writers: *tuneWriters, Rate: *tuneRate}
	if *tuneConsumers >= 0 {
		goal.Consumers = cmp.Or(*tuneConsumers, -1)
	}
	return &bench.Runner{Dir: newDir(b), Each: cmp.Or(*tuneEach, each), Goal: goal}
}

// BenchmarkTune reports the highest rate that keeps the limit, and prints the plot and the advice.
func BenchmarkTune(b *testing.B) {
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	r := tuneRunner(b)
	var reports []*bench.Report
	b.Run(fmt.Sprintf("sync=%s/p99=%v", *tuneSync, *tuneLimit), func(b *testing.B) {
		if b.N == 1 { // the first call for each -count; the later ones only raise b.N
			report, err := r.Tune(ctx, options(b))
			if err != nil {
				b.Fatal(err)
			}
			reports = append(reports, report)
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(reports[len(reports)-1].Tuning.MaxRate, "msgs/s")
	})
	for _, report := range reports {
		require.NoError(b, report.WriteAdvice(os.Stdout))
		if *tuneHTML != "" {
			var page strings.Builder
			require.NoError(b, report.WriteHTML(&page))
			require.NoError(b, os.WriteFile(*tuneHTML, []byte(page.String()), 0o666))
		}
	}
}
