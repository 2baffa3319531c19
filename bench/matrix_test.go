package bench_test

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

var (
	options = &bench.Options{Values: bench.Values{}}
	traffic = flag.String("bench.workload", "", "workload file from storectl bench --save-workload; a relative path starts in the package's directory")
)

// TestMain prints where the figures are from, in the form that benchstat reads and keeps.
func TestMain(m *testing.M) {
	options.Values.DefineFlags(func(name, usage string, set func(string) error) { flag.Func("bench."+name, usage, set) })
	flag.Func("bench.dir", "`directory` on the disk to measure; repeat the flag to compare disks; default: the one for temporary files", func(dir string) error {
		options.Dirs = append(options.Dirs, dir)
		_, err := os.ReadDir(dir)
		return err
	})
	flag.Parse()
	if options.Dirs == nil {
		options.Dirs = []string{os.TempDir()}
	}
	if f := flag.Lookup("test.bench"); f != nil && f.Value.String() != "" {
		if err := readOptions(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		if byWallTime() { // or package testing sets up each case several times to find b.N
			_ = flag.Lookup("test.benchtime").Value.Set("1ns") // a valid value
		}
		for _, l := range bench.HostOf(options.Dirs[0]).Lines() {
			fmt.Printf("%s: %s\n", l[0], l[1])
		}
		if !named() {
			fmt.Println("These are the benchmarks for tuning a disk. The others run when -bench names them; -list Benchmark shows the names.")
		}
	}
	os.Exit(m.Run())
}

// readOptions refuses a bad workload or bad values before anything is measured.
func readOptions() (err error) {
	options.Quick = !named()
	if *traffic != "" {
		options.Workload, err = workload.Load(*traffic)
	}
	if errors.Is(err, os.ErrNotExist) && !filepath.IsAbs(*traffic) {
		return fmt.Errorf("%w; go test runs in the package's directory, so give an absolute path", err)
	}
	if err != nil {
		return err
	}
	if options.Workload != nil {
		fmt.Println("workload:", options.Workload)
	}
	_, err = bench.Select(options)
	return err
}

// segmentSize is that of the benchmarks that are not cases of package bench.
func segmentSize() int64 { return append(options.Values.Numbers("segment-size"), 64<<20)[0] }

// newDir is an empty directory on the first disk to measure.
func newDir(b *testing.B) string { return newDirIn(b, options.Dirs[0]) }

func newDirIn(b *testing.B, dir string) string {
	b.Helper()
	d, err := os.MkdirTemp(dir, "rocketstore-bench-")
	require.NoError(b, err)
	b.Cleanup(func() { _ = os.RemoveAll(d) })
	return d
}

// benchName returns the name of a case below its group. It has the folder if there are several, as one key for benchstat.
func benchName(c bench.Case) string {
	_, name, _ := strings.Cut(c.Name, "/")
	if len(options.Dirs) > 1 {
		name += "/dir=" + strings.ReplaceAll(strings.Trim(filepath.ToSlash(c.Dir), "/"), "/", "_")
	}
	return name
}

// group runs the cases of one group. ns/op and B/op are of one step; of the cases whose steps
// are many operations, ns/each is of one of them.
func group(b *testing.B, name string) {
	cases, err := bench.Select(options)
	require.NoError(b, err)
	cases = slices.DeleteFunc(cases, func(c bench.Case) bool { return c.Group() != name })
	plan, results := planGroup(b, name), map[string][]bench.Result{}
	for i, c := range cases {
		long, ok := plan.timeFor(time.Now(), i, len(cases))
		if !ok {
			fmt.Printf("Out of time, so %d cases are left out; -bench %s runs them.\n", len(cases)-i, b.Name())
			break
		}
		var last bench.Result
		b.Run(benchName(c), func(b *testing.B) {
			run, err := c.Open(b.Context(), newDirIn(b, c.Dir))
			if errors.Is(err, errors.ErrUnsupported) {
				last.Refused = err.Error()
				b.SkipNow()
			}
			require.NoError(b, err)
			ramp(b, run, long)
			last = drive(b, run, long)
		})
		last.Case = c
		results[c.Dir] = append(results[c.Dir], last)
		if last.Ops > 0 && last.P99 == 0 {
			last.Notes = append(last.Notes, "too short for p99: raise -benchtime")
		}
		for _, note := range last.Notes {
			fmt.Println("Note:", note)
		}
	}
	for dir, all := range results {
		for _, text := range bench.DeviceWarnings(all, bench.HostOf(dir)) {
			fmt.Println("Warning:", text)
		}
	}
}

// ramp runs a tenth of the steps or of the time, unmeasured.
func ramp(b *testing.B, run *bench.Run, long time.Duration) {
	b.Helper()
	start := time.Now()
	_, err := run.Drive(func(begun int64) bool { return begun < int64(b.N/10) || time.Since(start) < long/10 })
	if err != nil {
		b.Fatal(errors.Join(err, run.Close()))
	}
}

// drive runs b.N steps, and goes on for a time unless that is 0. It reports the figures and closes the run.
func drive(b *testing.B, run *bench.Run, long time.Duration) bench.Result {
	b.Helper()
	b.ReportAllocs()
	b.ResetTimer()
	start := time.Now()
	res, err := run.Drive(func(begun int64) bool { return begun < int64(b.N) || long > 0 && time.Since(start) < long })
	b.StopTimer()
	require.NoError(b, errors.Join(err, run.Close()))
	b.N = int(res.Ops / max(run.Ops, 1)) //nolint:staticcheck // a case may run for a time, and package testing divides by b.N

	b.ReportMetric(res.Seconds*1e9/float64(b.N), "ns/op") // without the last sync
	if res.Bytes > 0 {
		b.ReportMetric(res.Rate*float64(res.Bytes)/1e6, "MB/s")
	}
	if run.Ops > 1 {
		b.ReportMetric(res.Seconds*1e9/float64(res.Ops), "ns/each")
	}
	for _, f := range bench.Figures() {
		if x := f.Of(res); f.Unit != "" && !math.IsNaN(x) {
			b.ReportMetric(x, f.Unit)
		}
	}
	return res
}
