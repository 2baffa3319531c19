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

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

var (
	tuneEach      = flag.Duration("bench.each", 0, "BenchmarkTune takes about 200 times as long; default 300ms, or 10ms if -benchtime is a count")
	tuneLimit     = flag.Duration("bench.p99", 5*time.Millisecond, "limit for the 99th percentile of a put's latency")
	tuneConsumers = flag.Int("bench.consumers", -1, "consumers that catch up from the disk; -1: the workload's lagging groups, or 2")
	tuneRate      = flag.Float64("bench.rate", 0, "measure this many messages a second instead of searching")
	tuneHTML      = flag.String("bench.html", "", "write the plot and the advice of BenchmarkTune to this file")
)

func tuneRunner() *bench.Runner {
	each := 300 * time.Millisecond
	if strings.HasSuffix(flag.Lookup("test.benchtime").Value.String(), "x") {
		each = 10 * time.Millisecond
	}
	goal := tune.Goal{Limit: *tuneLimit, Rate: *tuneRate}
	if *tuneConsumers >= 0 {
		goal.Consumers = cmp.Or(*tuneConsumers, -1)
	}
	return &bench.Runner{Each: cmp.Or(*tuneEach, each), Goal: goal}
}

// BenchmarkTune is the default run of "storectl bench". It reports the highest rate that keeps the limit.
func BenchmarkTune(b *testing.B) {
	if !options.Tunes() {
		fmt.Println("The tuning is left out: it takes one folder and single values, and chooses the way of writing itself.")
		return
	}
	ctx, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	r := tuneRunner()
	var reports []*bench.Report
	b.Run(fmt.Sprintf("sync=%v/p99=%v", append(options.Values["sync"], "group")[0], *tuneLimit), func(b *testing.B) {
		if b.N == 1 { // the first call for each -count; the later ones only raise b.N
			report, err := r.Run(ctx, options, false)
			if err != nil {
				b.Fatal(err)
			}
			reports = append(reports, report)
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(reports[len(reports)-1].Tuning.MaxRate, "msgs/s")
	})
	for _, report := range reports {
		require.NoError(b, report.WriteText(os.Stdout))
		if *tuneHTML != "" {
			var page strings.Builder
			require.NoError(b, report.WriteHTML(&page))
			require.NoError(b, os.WriteFile(*tuneHTML, []byte(page.String()), 0o666))
		}
	}
}
