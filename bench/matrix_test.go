package bench_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

var (
	wide    = flag.Bool("bench.wide", false, "all benchmarks, with more body sizes, writers and queues; takes half an hour")
	dir     = flag.String("bench.dir", "", "directory on the disk to measure; default: the one for temporary files")
	segment = flag.Int64("bench.seg", 64<<20, "length of the files in bytes")
	traffic = flag.String("bench.workload", "", "workload file from storectl bench --save-workload; a relative path starts in the package's directory")
	depths  = flag.String("bench.iodepth", "", "requests that the device cases keep in flight, with commas between; default 32")
	pages   = flag.String("bench.pages", "", "pages of 4096 bytes that a ranged sync covers, with commas between; default 1,4,16,64,256")
)

// TestMain prints where the figures are from, in the form that benchstat reads and keeps.
func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.bench"); f != nil && f.Value.String() != "" {
		if err := checkFlags(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		if byWallTime() { // or package testing sets up each case several times to find b.N
			_ = flag.Lookup("test.benchtime").Value.Set("1ns") // a valid value
		}
		h := measuredHost()
		for _, l := range h.Lines() {
			fmt.Printf("%s: %s\n", l[0], l[1])
		}
		fmt.Printf("segment: %d\n", *segment)
		if !wideOrNamed() {
			fmt.Println("These are the benchmarks for tuning a disk. The others need -bench.wide or their name; -list Benchmark shows the names.")
		}
	}
	os.Exit(m.Run())
}

func measuredHost() bench.Host { return bench.HostOf(cmp.Or(*dir, os.TempDir())) }

// checkFlags refuses a bad workload before anything is measured.
func checkFlags() error {
	if *traffic == "" {
		return nil
	}
	p, err := workload.Load(*traffic)
	if errors.Is(err, os.ErrNotExist) && !filepath.IsAbs(*traffic) {
		return fmt.Errorf("%w; go test runs in the package's directory, so give an absolute path", err)
	}
	if err != nil {
		return err
	}
	fmt.Println("workload:", p)
	return p.Fits(*segment)
}

// newDir is an empty directory on the disk to measure.
func newDir(b *testing.B) string {
	b.Helper()
	if *dir == "" {
		return b.TempDir()
	}
	d, err := os.MkdirTemp(*dir, "rocketstore-bench-")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = os.RemoveAll(d) })
	return d
}

func options(b *testing.B) *bench.Options {
	b.Helper()
	o := &bench.Options{SegmentSize: *segment, Wide: *wide, Quick: !wideOrNamed()}
	if *traffic != "" {
		var err error
		o.Workload, err = workload.Load(*traffic)
		if err != nil {
			b.Fatal(err)
		}
	}
	o.Pages, o.Depths = numbers(b, "-bench.pages", *pages), numbers(b, "-bench.iodepth", *depths)
	return o
}

func numbers(b *testing.B, name, list string) (all []int) {
	b.Helper()
	for text := range strings.SplitSeq(list, ",") {
		if text == "" {
			continue
		}
		n, err := strconv.Atoi(text)
		if err != nil || n <= 0 {
			b.Fatalf("%s: %q is not a positive number", name, text)
		}
		all = append(all, n)
	}
	return all
}

// group runs the cases of one group and returns their results. ns/op and B/op are of one step; of the cases whose steps
// are many operations, ns/each is of one of them.
func group(b *testing.B, name string) (results []bench.Result) {
	cases := slices.DeleteFunc(bench.Cases(options(b)), func(c bench.Case) bool {
		return c.Group() != name || name == "store" && !wideOrNamed() && !strings.Contains(c.Name, "=workload")
	})
	plan := planGroup(b, name)
	for i, c := range cases {
		long, ok := plan.timeFor(time.Now(), i, len(cases))
		if !ok {
			fmt.Printf("Out of time, so %d cases are left out; -bench %s runs them.\n", len(cases)-i, b.Name())
			break
		}
		var last bench.Result
		b.Run(strings.TrimPrefix(c.Name, name+"/"), func(b *testing.B) {
			run, err := c.Open(b.Context(), newDir(b))
			if errors.Is(err, errors.ErrUnsupported) {
				fmt.Println("Left out", err)
				b.SkipNow()
			}
			if err != nil {
				b.Fatal(err)
			}
			if name == "device" { // the other groups include the young files of a store, as in earlier releases
				ramp(b, &c, run, long)
			}
			last = driveFor(b, &c, run, long)
		})
		results = append(results, last)
	}
	return results
}

// ramp runs a tenth of the steps or of the time, unmeasured.
func ramp(b *testing.B, c *bench.Case, run *bench.Run, long time.Duration) {
	b.Helper()
	start := time.Now()
	_, err := c.Drive(run, func(begun int64) bool { return begun < int64(b.N/10) || time.Since(start) < long/10 })
	if err != nil {
		b.Fatal(errors.Join(err, run.Close()))
	}
}

// drive runs b.N steps, reports their figures and closes the run.
func drive(b *testing.B, c *bench.Case, run *bench.Run) {
	b.Helper()
	driveFor(b, c, run, 0)
}

// driveFor is like drive, but runs for a time unless that is 0.
func driveFor(b *testing.B, c *bench.Case, run *bench.Run, long time.Duration) bench.Result {
	b.Helper()
	b.ReportAllocs()
	b.ResetTimer()
	start := time.Now()
	res, err := c.Drive(run, func(begun int64) bool { return begun < int64(b.N) || long > 0 && time.Since(start) < long })
	b.StopTimer()
	if err != nil {
		b.Fatal(errors.Join(err, run.Close()))
	}
	if long > 0 {
		b.N = int(res.Ops / c.Ops) //nolint:staticcheck // the case ran once, and package testing divides by b.N
	}
	if res.Rate > 0 {
		b.SetBytes(int64(math.Round(res.Bytes/res.Rate)) * c.Ops)
	}
	for unit, d := range map[string]time.Duration{"p50-ns": res.P50, "p99-ns": res.P99, "p999-ns": res.P999} {
		if d > 0 { // or the steps were too few
			b.ReportMetric(float64(d.Nanoseconds()), unit)
		}
	}
	b.ReportMetric(100*res.Stalled, "%stalled")
	if c.Ops > 1 {
		b.ReportMetric(res.Seconds*1e9/float64(res.Ops), "ns/each")
	}
	if run.Syncs != nil {
		b.ReportMetric(res.Syncs, "syncs/op")
	}
	if err := run.Close(); err != nil {
		b.Fatal(err)
	}
	return res
}

func BenchmarkRoll(b *testing.B) {
	onlyWideOrNamed(b)
	group(b, "roll")
}

func BenchmarkCodec(b *testing.B) {
	onlyWideOrNamed(b)
	group(b, "codec")
}

func BenchmarkQueue(b *testing.B) {
	onlyWideOrNamed(b)
	group(b, "queue")
}

func BenchmarkIndex(b *testing.B) {
	onlyWideOrNamed(b)
	group(b, "index")
}

func BenchmarkTx(b *testing.B) {
	onlyWideOrNamed(b)
	group(b, "tx")
}
