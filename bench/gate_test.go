package bench_test

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// onlyNamed skips a benchmark unless the -bench pattern names it.
func onlyNamed(b *testing.B) {
	b.Helper()
	if !named() {
		b.SkipNow()
	}
}

func named() bool {
	return selects(flag.Lookup("test.bench").Value.String())
}

// selects reports whether a -bench pattern chooses among the benchmarks. "." and "Benchmark" do not.
func selects(pattern string) bool {
	for level, part := range strings.Split(pattern, "/") {
		anyName := "_"
		if level == 0 {
			anyName = "Benchmark_"
		}
		if all, _ := regexp.MatchString(part, anyName); !all {
			return true
		}
	}
	return false
}

func TestPatternsThatNameBenchmarks(t *testing.T) {
	for _, pattern := range []string{".", ".*", "^.+$", "Benchmark", "^Bench", "./."} {
		require.False(t, selects(pattern), pattern)
	}
	for _, pattern := range []string{"Codec", "Append|Sync", "^BenchmarkTx$", "Benchmark[A-Z]", "./op=put", "/body=128"} {
		require.True(t, selects(pattern), pattern)
	}
}

func TestOnlyTheFirstQuestionsRunUnasked(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	start := regexp.MustCompile(`(?m)^func Benchmark(\w*)\(.*?\) +\{\s*(onlyNamed\()?`)
	var ungated []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range start.FindAllStringSubmatch(string(text), -1) {
			if m[2] == "" && m[1] != "Tune" {
				ungated = append(ungated, m[1])
			}
		}
	}
	require.Equal(t, []string{"Store", "Append", "Sync", "Read", "Recovery", "Device"}, ungated, "begin a new benchmark with onlyNamed(b)")
}
