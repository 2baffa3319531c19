package bench_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestAdviceFollowsTheFigures(t *testing.T) {
	of := func(loose, synced int64) []bench.Advice {
		return bench.Advise([]bench.Result{
			{Name: "store/op=put/sync=interval/body=1024/writers=1", Ops: loose, Rate: float64(loose)},
			{Name: "store/op=put/sync=group/body=1024/writers=16", Ops: synced, Rate: float64(synced)},
		})
	}
	advice := of(500_000, 90_000)
	require.Len(t, advice, 1)
	require.Equal(t, "Sync: rocketstore.SyncGroup", advice[0].Setting+": "+advice[0].Value)
	require.Regexp(t, `^Keep the default.*SyncGroup took 90\.0 k/s`, advice[0].Why)
	require.Equal(t, "rocketstore.SyncGroup", of(500_000, 1000)[0].Value, "never less durability")
	require.Empty(t, of(4, 4), "too few puts")
	require.Empty(t, bench.Advise(nil))
}

func TestBenchstatSkipsTheAdvice(t *testing.T) {
	report, err := (&bench.Runner{Dir: golden.TempDir(t)}).Tune(t.Context(), &bench.Options{SegmentSize: 1 << 20})
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, report.WriteAdvice(&out))
	require.Contains(t, out.String(), "\nWarning\n")
	require.NotRegexp(t, `(?m)^(Benchmark|Unit|[a-z][^\sA-Z]*:)`, out.String())
}
