package bench_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/bench/histogram"
)

// A percentile is the one of the sorted times, to 3 %.
func TestTimesKnowTheirPercentiles(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(rapid.Int64Range(0, 1<<40), 1, 200).Draw(t, "times")
		var whole, part histogram.Times
		for i, d := range all {
			if i%3 == 0 {
				part.Add(time.Duration(d))
			} else {
				whole.Add(time.Duration(d))
			}
		}
		whole.Merge(&part)
		slices.Sort(all)
		require.EqualValues(t, len(all), whole.Count())
		for _, q := range []float64{0, 0.5, 0.99, 1} {
			want := all[min(int(q*float64(len(all))), len(all)-1)]
			got := int64(whole.At(q))
			require.LessOrEqual(t, got, want)
			require.GreaterOrEqual(t, float64(got), float64(want)*0.96)
		}
		require.EqualValues(t, all[len(all)-1], whole.Max())
	})
	var none histogram.Times
	require.Zero(t, none.At(0.5))
}

// The same workload fills two stores alike, and each key is found.
func TestWorkloadIsTheSameEachTime(t *testing.T) {
	w := bench.Workload{Body: 100}
	again := bench.Workload{Body: 100}
	require.Equal(t, w.Message(7), again.Message(7))
	s, err := rocketstore.Open(t.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 1 << 20, IndexSlots: 100, IndexEntries: 1000, Sparse: true})
	require.NoError(t, err)
	end, err := w.Fill(t.Context(), s, 40)
	require.NoError(t, err)
	_, logEnd := s.Bounds()
	require.Equal(t, logEnd, end)
	for i := range int64(40) {
		found := 0
		for r, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "Bench", Key: w.Key(i), Max: 2}) {
			require.NoError(t, err)
			require.EqualValues(t, i%4, r.QueueID)
			found++
		}
		require.Equal(t, 1, found)
	}
	require.NoError(t, s.Close(t.Context()))
}

func TestHostIsDescribed(t *testing.T) {
	h := bench.HostOf(t.TempDir())
	require.Positive(t, h.Cores)
	require.NotEmpty(t, h.Kernel)
	require.Len(t, h.Lines(), 5)
}
