package compare_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/compare"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
)

// sent describes a message in a log. Its number is its born time and its unique key.
type sent struct {
	number, queueOffset, stored int64
	body                        string
}

func logOf(t require.TestingT, messages []sent) *read.Dir {
	var log []byte
	for _, m := range messages {
		r := commitlog.Record{
			Magic: commitlog.MagicV1, Topic: []byte("T"), QueueOffset: m.queueOffset, PhysicalOffset: int64(len(log)),
			BornTimestamp: m.number, StoreTimestamp: m.stored, Properties: fmt.Appendf(nil, "UNIQ_KEY\x01%d\x02", m.number),
		}
		log = append(log, read.WithPlainBody(&r, []byte(m.body))...)
	}
	log = append(log, make([]byte, 1<<16-len(log))...)
	d, err := read.Open(fstest.MapFS{"commitlog/00000000000000000000": {Data: log}})
	require.NoError(t, err)
	return d
}

func compared(t *testing.T, first, second *read.Dir, limit int, visit func(compare.Difference)) ([2]compare.Summary, error) {
	all, err := selection.Spec{}.Compile(nil)
	require.NoError(t, err)
	store := func(d *read.Dir) compare.Store {
		report := func(f finding.Finding) { t.Error(f) }
		removals, err := removal.ReadCatalog(t.Context(), d, report)
		require.NoError(t, err)
		return compare.Store{Dir: d, Removals: removals, Report: report}
	}
	return compare.Run(t.Context(), store(first), store(second), compare.Options{
		Chosen: all, MaxUnmatched: limit,
		Visit: func(d compare.Difference) error { visit(d); return nil },
	})
}

func TestEachPlantedDifferenceIsReportedOnceWithAnyMemory(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var logs [2][]sent
		var want []string
		expect := func(side int, m sent, kind string) { want = append(want, fmt.Sprint(side, m.number, " ", kind)) }
		later := rapid.SampledFrom([]int64{0, 1000}).Draw(rt, "delay of the second")
		fates := rapid.SampledFrom([]string{"same", "first", "second", "twice", "changed", "moved"})
		for i, fate := range rapid.SliceOfN(fates, 1, 40).Draw(rt, "fates") {
			n := int64(i + 1)
			a, b := sent{n, n, n, "body"}, sent{n, n, n + later, "body"}
			switch fate {
			case "first":
				logs[0] = append(logs[0], a)
				expect(0, a, "lacking")
				continue
			case "second":
				logs[1] = append(logs[1], b)
				expect(1, b, "lacking")
				continue
			case "twice":
				logs[0] = append(logs[0], a)
				expect(0, a, "lacking")
			case "changed":
				b.body = "other"
			case "moved":
				b.queueOffset += 100
			}
			if fate == "changed" || fate == "moved" {
				expect(0, a, fate)
				expect(1, b, fate)
			}
			logs[0], logs[1] = append(logs[0], a), append(logs[1], b)
		}
		var got []string
		limit := rapid.SampledFrom([]int{0, 2, 5}).Draw(rt, "limit")
		sums, err := compared(t, logOf(rt, logs[0]), logOf(rt, logs[1]), limit, func(d compare.Difference) {
			kind := string(d.Kind)
			if d.Kind == compare.Only || d.Kind == compare.Newer {
				kind = "lacking"
			}
			got = append(got, fmt.Sprint(d.Side, d.Message.BornTimestamp, " ", kind))
		})
		require.NoError(rt, err)
		require.ElementsMatch(rt, want, got)
		require.Equal(rt, []int64{int64(len(logs[0])), int64(len(logs[1]))}, []int64{sums[0].Messages, sums[1].Messages})
	})
}

func TestALongLagNeedsOneRound(t *testing.T) {
	var master []sent
	for n := range int64(200) {
		master = append(master, sent{n + 1, n, n + 1, strconv.Itoa(int(n))})
	}
	var got []int64
	sums, err := compared(t, logOf(t, master), logOf(t, master[:20]), 4, func(d compare.Difference) { got = append(got, d.Message.QueueOffset) })
	require.NoError(t, err)
	require.Equal(t, map[compare.Kind]int64{compare.Newer: 180}, sums[0].Differences)
	require.IsIncreasing(t, got, "several rounds would mix the order")
}

func TestADifferenceThatExpiresDuringTheComparisonIsAnError(t *testing.T) {
	second := golden.Unpack(t, "rocketmq-4.9.7/clean")
	d, err := read.Open(os.DirFS(second))
	require.NoError(t, err)
	_, err = compared(t, logOf(t, []sent{{1, 0, 1, "x"}}), d, 0, func(d compare.Difference) {
		if d.Side == 0 {
			require.NoError(t, os.Remove(filepath.Join(second, "commitlog", "00000000000000000000")))
		}
	})
	require.ErrorContains(t, err, "were deleted during the comparison")
}
