package bench

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBenchstatSkipsTheDefaultRun(t *testing.T) {
	report, err := (&Runner{Each: time.Microsecond}).Run(t.Context(), small(t, "writers=2", "queues=2"), false)
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, report.WriteText(&out))
	require.Contains(t, out.String(), "\nWarning\n")
	require.NotRegexp(t, `(?m)^(Benchmark|Unit|[a-z][^\sA-Z]*:)`, out.String())
}

func TestTheOpeningAnswersForTheDefaultStore(t *testing.T) {
	var r Report
	rates := []float64{4000, 40_000, 150_000, 5000, 80_000, 600_000, 800_000, 300_000}
	for i, c := range openingCases(Options{}, 1024) {
		r.Results = append(r.Results, Result{Case: c, Rate: rates[i], Bytes: 1024})
	}
	r.answer()
	var out strings.Builder
	require.NoError(t, r.WriteText(&out))
	require.Regexp(t, `^Durable puts\n.* 1024 bytes, in segments of 1GiB.\n`+
		`  1 writer: 4.0 k/s.* 80 % of the 5.0 k/s that the device allows.\n  16 writers: .* 50 % .*\n  256 writers: .* 25 % .*\n\n`+
		`SyncInterval instead\n  1 writer: .* 200 times .*\n  256 writers: .* 2.00 times .*\n  The risk: a power cut .* 500ms`, out.String())
}

func TestLittleRoomGivesSmallerSegmentsOrARefusal(t *testing.T) {
	size, why := room{"/mnt", 100 << 30}.segment()
	require.EqualValues(t, 1<<30, size)
	require.Empty(t, why)

	tight := room{"/mnt", 1 << 30}
	size, why = tight.segment()
	require.Equal(t, "segments have at most 128MiB instead of a store's 1GiB, because /mnt has only 1.0 GiB free", why)
	cases, err := Select(&Options{segment: size}, "put")
	require.NoError(t, err)
	require.EqualValues(t, 128<<20, cases[0].setup.segment)
	forLogs, err := tight.forLogs(cases)
	require.NoError(t, err)
	require.Less(t, forLogs, tight.free/4)

	_, err = room{"/mnt", 10 << 20}.forLogs(cases)
	require.ErrorContains(t, err, "/mnt has 10 MiB free, but the bench needs 32 MiB")
}
