package browser

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/message"
)

func open(t testing.TB, dir string) *read.Dir {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	return d
}

func collect(into *[]Place) Sink[Place] {
	return Sink[Place]{
		Row: func(at Place, _ *read.LogRecord) Place { return at }, Emit: func(at Place) { *into = append(*into, at) },
		Progress: func(Progress) {}, Report: finding.Ignore,
	}
}

// allPages returns the rows of all pages, and the result of the first.
func allPages(t *testing.T, d *read.Dir, q Query) (rows []Place, first *Result) {
	t.Helper()
	for {
		r, err := Search(t.Context(), d, q, collect(&rows))
		require.NoError(t, err)
		first, q.After, q.Resume = cmp.Or(first, r), r.Next, nil
		if r.Next == nil {
			return rows, first
		}
	}
}

func TestPagesHoldEachMessageOnceInBothOrders(t *testing.T) {
	for _, dir := range []string{
		golden.Unpack(t, "rocketmq-3.1.4/abort-torn"), golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc"),
		golden.Unpack(t, "rocketmq-5.3.3/batchcq"), golden.UnpackMode(t, "dledger-mixed-4.9.7"),
		golden.Unpack(t, golden.Compacted), golden.Unpack(t, golden.Tiered),
	} {
		d, messages := open(t, dir), 0
		for r, err := range find.WithArchived(t.Context(), d, d.Log(t.Context(), read.LogRange{}, finding.Ignore), find.ArchiveOptions{}, finding.Ignore) {
			require.NoError(t, err)
			messages += len(find.Messages(d, &find.Filter{}, &r))
		}
		forward, first := allPages(t, d, Query{Rows: messages/8 + 1, OldestFirst: true})
		require.EqualValues(t, messages, first.Matches)
		require.True(t, slices.IsSortedFunc(forward, Place.compare))
		require.Len(t, slices.Compact(forward), messages)
		for _, budget := range []int64{0, piecesPerBudget * 20_000} {
			backward, _ := allPages(t, d, Query{Rows: messages/8 + 1, Budget: budget, Match: func(*commitlog.Record) bool { return true }})
			slices.Reverse(backward)
			require.Equal(t, forward, backward)
		}
	}
}

func textQuery(t testing.TB, d *read.Dir, text string, whole bool) Query {
	t.Helper()
	q := Query{Whole: whole}
	chosen, err := q.lookUp(t.Context(), d, selection.Spec{Text: text}).Compile(nil)
	require.NoError(t, err)
	q.use(chosen)
	return q
}

func TestKeysAndIDsAreFoundWithAndWithoutTheIndex(t *testing.T) {
	d := open(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))
	r, _, err := d.RecordAt(0, finding.Ignore)
	require.NoError(t, err)
	for _, text := range []string{"key0", r.ID(), string(message.Lookup(r.Properties, message.PropertyUniqueKey))} {
		for _, whole := range []bool{false, true} {
			rows, result := allPages(t, d, textQuery(t, d, text, whole))
			require.Contains(t, rows, Place{}, text)
			require.Equal(t, !whole, result.Indexed)
		}
	}
}

const (
	dawn = 1_800_000_000_000
	hour = 3_600_000
)

// hourly returns a log with a segment of n records for each of the hours after dawn.
func hourly(t testing.TB, n int, hours ...int64) *read.Dir {
	t.Helper()
	files, offset := fstest.MapFS{}, int64(0)
	r := commitlog.Record{Magic: 0xdaa320a7, Topic: []byte("T"), Body: bytes.Repeat([]byte("x"), 932)}
	r.Size, r.BodyCRC = int32(r.EncodedSize()), message.CRC(r.Body)
	for _, h := range hours {
		f := &fstest.MapFile{}
		files[fmt.Sprintf("commitlog/%020d", offset)] = f
		for i := range int64(n) {
			r.PhysicalOffset, r.StoreTimestamp = offset+int64(len(f.Data)), dawn+h*hour+i
			f.Data = r.AppendTo(f.Data)
		}
		f.Data = append(f.Data, 0, 0, 0, 8, 0xcb, 0xd4, 0x31, 0x94) // a blank
		offset += int64(len(f.Data))
	}
	d, err := read.Open(files)
	require.NoError(t, err)
	return d
}

func TestATimeRangeSkipsSegmentsUnlessTheClockWentBack(t *testing.T) {
	q := Query{Filter: find.Filter{Since: dawn + 2*hour, Until: dawn + 2*hour + 5}, Budget: 1}
	rows, r := allPages(t, hourly(t, 10, 0, 1, 2, 3, 4), q)
	require.Len(t, rows, 6)
	require.Equal(t, 3, r.SkippedByTime)
	rows, _ = allPages(t, hourly(t, 10, 0, 2, 4, 2, 5), q)
	require.Len(t, rows, 12)
}

func TestAFullPageStopsCountingButOffersAllTimes(t *testing.T) {
	d := hourly(t, 10, 0, 1, 2)
	rows, r := allPages(t, d, Query{Rows: 5, Budget: 1})
	require.Len(t, rows, 30)
	require.True(t, r.Partial)
	require.Equal(t, []int64{10, dawn, dawn + 2*hour}, []int64{r.Matches, r.Times.Start, r.CountedTo})
	_, r = allPages(t, d, Query{Rows: 5, Budget: 1, Whole: true})
	require.EqualValues(t, 30, r.Matches)
}

func TestAStoppedSearchEndsAtOnceAndContinuesWithoutLoss(t *testing.T) {
	d := hourly(t, 800, 0, 1, 2)
	for _, oldest := range []bool{false, true} {
		q := Query{OldestFirst: oldest, Match: func(r *commitlog.Record) bool { return r.StoreTimestamp%400 == 0 }}
		want, _ := allPages(t, d, q)
		ctx, stop := context.WithCancel(t.Context())
		var got []Place
		stopped, sink, seen := q, collect(&got), 0
		sink.Progress = func(p Progress) { q.Resume, q.Found = p.Resume, got }
		stopped.Match = func(r *commitlog.Record) bool {
			seen++
			if seen == 1100 {
				stop()
			}
			return q.Match(r)
		}
		_, err := Search(ctx, d, stopped, sink)
		stop()
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, 1100, seen)
		require.NotEmpty(t, q.Found)
		all, result := allPages(t, d, q)
		require.Equal(t, want, all)
		require.EqualValues(t, len(want), result.Matches)
	}
}

func TestMatchesAllocateNothing(t *testing.T) {
	d := hourly(t, 5000, 0)
	require.Less(t, testing.AllocsPerRun(1, func() {
		_, err := Search(t.Context(), d, Query{}, collect(new([]Place)))
		require.NoError(t, err)
	}), 2000.0)
}

func BenchmarkRun(b *testing.B) {
	d := hourly(b, 1<<16, 0)
	for _, text := range []string{"", "absent"} {
		b.Run("text="+text, func(b *testing.B) {
			b.SetBytes(1 << 26)
			b.ReportAllocs()
			for b.Loop() {
				_, err := Search(b.Context(), d, textQuery(b, d, text, true), collect(new([]Place)))
				require.NoError(b, err)
			}
		})
	}
}

func FuzzHistogram(f *testing.F) {
	f.Add(int64(dawn), int64(dawn+700), int64(dawn-9*hour))
	f.Add(int64(1), int64(maxTime), int64(-1))
	f.Fuzz(func(t *testing.T, a, b, c int64) {
		var h Histogram
		for _, ms := range []int64{dawn, a, b, c} {
			h.add(ms)
		}
		want := make([]int64, min(len(h.Counts), maxBars))
		for _, ms := range []int64{dawn, a, b, c} {
			if ms > 0 && ms <= maxTime {
				want[(ms-h.Start)/h.Width]++
			}
		}
		require.Equal(t, want, h.Counts)
	})
}

func FuzzParsePlace(f *testing.F) {
	f.Add("4096.2")
	f.Add("1800000000000_3_17_0_a_b")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := ParsePlace(text); err == nil {
			again, err := ParsePlace(p.String())
			require.NoError(t, err)
			require.Equal(t, p, again)
		}
	})
}
