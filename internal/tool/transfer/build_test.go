package transfer

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

func build(t *testing.T, input string) (*rocketstore.Store, Result, error) {
	t.Helper()
	records, err := NewSpool(t.Context(), strings.NewReader(input), t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, records.Close()) }()
	s, err := rocketstore.Open(t.TempDir(), &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 1000, IndexSlots: 20, IndexEntries: 40, HoldDelayed: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
	done, err := Build(t.Context(), s, 65536, records)
	return s, done, err
}

func TestConsumersReachEveryImportedMessageInOrder(t *testing.T) {
	longtest.Only(t)
	lines := func(numbers ...int64) string {
		var text strings.Builder
		for _, n := range numbers {
			text.WriteString(lineOf(t, sample(n)))
		}
		return text.String()
	}
	otherStore := sample(9)
	otherStore.QueueOffset, otherStore.PhysicalOffset = 0, 0
	otherTopic := sample(1)
	otherTopic.Topic = []byte("Dead")
	for name, tt := range map[string]struct{ input, want string }{
		"parts in name order": {lines(0, 4, 5, 1, 2, 3), "T0=m0 T1=m1 T2=m2 T3=m3 T4=m4 T5=m5"},
		"reversed":            {lines(7, 6, 5), "T5=m5 T6=m6 T7=m7"},
		"overlapping parts":   {lines(1, 2, 3, 0, 1, 2), "T0=m0 T1=m1 T2=m2 T3=m3"},
		"small gap":           {lines(0, 900), "T0=m0 T900=m900"},
		"large gap":           {lines(0, 90000, 90001), "T0=m0 T1=m90000 T2=m90001"},
		"two stores":          {lineOf(t, otherStore) + lines(0, 1), "T0=m0 T1=m1 T2=m9"},
		"moved out":           {lines(0) + edit(lines(1), `"topic":"U"`) + lines(2), "T0=m0 T2=m2 U0=m1"},
		"copied":              {lines(0) + edit(lines(0), `"topic":"U"`), "T0=m0 U0=m0"},
		"moved in":            {edit(lineOf(t, otherTopic), `"topic":"T"`) + lines(5, 6), "T5=m1 T6=m5 T7=m6"},
	} {
		t.Run(name, func(t *testing.T) {
			s, done, err := build(t, tt.input)
			require.NoError(t, err)
			require.NoError(t, s.WaitDispatched(t.Context(), done.End))
			var got []string
			for q, err := range s.Queues(t.Context()) {
				require.NoError(t, err)
				for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
					require.NoError(t, err)
					got = append(got, fmt.Sprintf("%s%d=%s", q.Topic, r.QueueOffset, r.Body))
				}
			}
			require.Equal(t, tt.want, strings.Join(got, " "))
			require.Len(t, got, int(done.Readable))
		})
	}
}

// A work queue takes a gap among check points for lost jobs.
func TestAPlainImportLeavesNoGapAmongCheckPoints(t *testing.T) {
	const topic = names.RevivePrefix + "C"
	first, second := sample(0), sample(3)
	first.Topic, second.Topic = []byte(topic), []byte(topic)
	s, done, err := build(t, lineOf(t, first)+lineOf(t, second))
	require.NoError(t, err)
	require.NoError(t, s.WaitDispatched(t.Context(), done.End))
	info, _ := s.Queue(topic, first.QueueID)
	require.Equal(t, [3]int64{0, 2, 0}, [3]int64{info.Min, info.Max, done.Gaps})
}

func TestHalfMessagesAreNotSeparatedFromTheirOpMessages(t *testing.T) {
	first, second, op := sample(0), sample(90000), sample(90001)
	first.Topic, second.Topic, op.Topic = []byte(names.HalfTopic), []byte(names.HalfTopic), []byte(names.OpTopic)
	_, _, err := build(t, lineOf(t, first)+lineOf(t, second)+lineOf(t, op))
	require.ErrorIs(t, err, errHalfOffset)
}
