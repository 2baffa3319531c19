package bench_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestBenchstatSkipsTheAdvice(t *testing.T) {
	report, err := (&bench.Runner{Dir: golden.TempDir(t)}).Tune(t.Context(), &bench.Options{SegmentSize: 1 << 20})
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, report.WriteAdvice(&out))
	require.Contains(t, out.String(), "\nWarning\n")
	require.NotRegexp(t, `(?m)^(Benchmark|Unit|[a-z][^\sA-Z]*:)`, out.String())
}
