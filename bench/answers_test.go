package bench_test

// Benchmarks run in the order of their files' names, so these come first.

import (
	"flag"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func BenchmarkStore(b *testing.B)    { group(b, "store") }
func BenchmarkAppend(b *testing.B)   { group(b, "append") }
func BenchmarkSync(b *testing.B)     { group(b, "sync") }
func BenchmarkRead(b *testing.B)     { group(b, "read") }
func BenchmarkRecovery(b *testing.B) { group(b, "recovery") }
func BenchmarkDevice(b *testing.B)   { group(b, "device") }

func flagGiven(name string) (given bool) {
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	return given
}

var (
	firstCase = sync.OnceValue(time.Now)
	// groupEnds holds the second after the first case at which each group has to end under "-bench .".
	groupEnds = map[string]int{"store": 6, "append": 8, "sync": 10, "read": 13, "recovery": 17, "device": 22}
)

// groupPlan divides wall time among the cases of a group. The zero value leaves the timing to package testing.
type groupPlan struct {
	end     time.Time
	repeats int // of each case, by -count and -cpu
}

func byWallTime() bool { return !named() && !flagGiven("test.benchtime") && !options.Compares() }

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
