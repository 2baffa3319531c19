package bench_test

// Benchmarks run in the order of their files' names, so these come first.

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
)

func BenchmarkAppend(b *testing.B) { warn(group(b, "append")) }
func BenchmarkSync(b *testing.B)   { warn(group(b, "sync")) }
func BenchmarkRead(b *testing.B)   { group(b, "read") }

func BenchmarkRecovery(b *testing.B) {
	if wideOrNamed() || flagGiven("bench.recover") {
		recoverLongLog(b)
	} else {
		group(b, "recovery")
	}
}

func BenchmarkDevice(b *testing.B) { warn(group(b, "device")) }

// BenchmarkStore runs only the cases of -bench.workload, unless it is named.
func BenchmarkStore(b *testing.B) {
	if *traffic == "" {
		onlyWideOrNamed(b)
	}
	warn(group(b, "store"))
}

func warn(results []bench.Result) {
	for _, text := range bench.DeviceWarnings(results, measuredHost()) {
		fmt.Println("Warning:", text)
	}
}

func flagGiven(name string) (given bool) {
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	return given
}

var (
	firstCase = sync.OnceValue(time.Now)
	// groupEnds holds the second after the first case at which each group has to end under "-bench .".
	groupEnds = map[string]int{"append": 5, "sync": 8, "read": 12, "recovery": 16, "device": 21, "store": 24}
)

// groupPlan divides wall time among the cases of a group. The zero value leaves the timing to package testing.
type groupPlan struct {
	end     time.Time
	repeats int // of each case, by -count and -cpu
}

func byWallTime() bool { return !wideOrNamed() && !flagGiven("test.benchtime") }

func planGroup(b *testing.B, name string) groupPlan {
	if !byWallTime() {
		return groupPlan{}
	}
	count, err := strconv.Atoi(flag.Lookup("test.count").Value.String())
	require.NoError(b, err)
	repeats := count * (1 + strings.Count(flag.Lookup("test.cpu").Value.String(), ","))
	return groupPlan{firstCase().Add(time.Duration(groupEnds[name]*repeats) * time.Second), repeats}
}

// timeFor returns how long case i of n runs, or false if no time is left. The first case always runs.
func (p groupPlan) timeFor(now time.Time, i, n int) (time.Duration, bool) {
	if p.repeats == 0 {
		return 0, true
	}
	left := p.end.Sub(now)
	half := left / time.Duration(2*(n-i)*p.repeats) // the other half is for setting up
	return min(max(half, 20*time.Millisecond), 300*time.Millisecond), i == 0 || left > 0
}

func TestLateCasesAreShortenedOrLeftOut(t *testing.T) {
	now := time.Now()
	plan := groupPlan{now.Add(time.Second), 1}
	long, ok := plan.timeFor(now, 5, 10)
	require.True(t, ok)
	require.Equal(t, 100*time.Millisecond, long)
	for i, want := range []bool{true, false} {
		long, ok = plan.timeFor(now.Add(time.Minute), i, 10)
		require.Equal(t, want, ok)
		require.Positive(t, long)
	}
}
