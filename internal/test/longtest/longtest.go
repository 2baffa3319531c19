// Package longtest keeps "go test ./..." quick. Long tests, and the full size of tests that repeat steps, run only on request:
//
//	LONG_TESTS=1 go test ./...
//
// The stages long and longrace of .ci/run make that request. The stage long finds its tests by searching the source. So call
// [Only] and [Size] within the Test function itself, which includes its subtests, and never in a helper.
package longtest

import (
	"os"
	"testing"
)

const variable = "LONG_TESTS"

// Only skips a test or subtest unless long tests are requested.
func Only(t testing.TB) {
	t.Helper()
	if !requested() {
		t.Skipf("a long test; %s=1 go test runs it", variable)
	}
}

// Size returns full if long tests are requested, and quick otherwise. A size is a count, a stride or a list of cases.
func Size[T any](quick, full T) T {
	if requested() {
		return full
	}
	return quick
}

// EveryNth returns a sample of the cases, beginning with the first. It suits the first argument of [Size].
func EveryNth[T any](n int, cases []T) (sample []T) {
	for i := 0; i < len(cases); i += n {
		sample = append(sample, cases[i])
	}
	return sample
}

// SkipUnderRace skips a test under the race detector. It suits a test that repeats the same steps for many inputs, if shorter
// tests take those steps under the detector. A test of concurrent callers must not call it.
func SkipUnderRace(t testing.TB) {
	t.Helper()
	if raceDetector {
		t.Skip("too slow under the race detector; run it without -race")
	}
}

func requested() bool {
	value := os.Getenv(variable)
	return value != "" && value != "0"
}
