package bench_test

import (
	"flag"
	"regexp"
	"strings"
	"testing"
)

// onlyWideOrNamed skips a benchmark unless -bench.wide is set or the -bench pattern names it.
func onlyWideOrNamed(b *testing.B) {
	b.Helper()
	if !wideOrNamed() {
		b.SkipNow()
	}
}

func wideOrNamed() bool {
	return flag.Lookup("bench.wide").Value.String() == "true" || selects(flag.Lookup("test.bench").Value.String())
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
