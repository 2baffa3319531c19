package transfer

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// consumerView returns what consumers find in a store, and what it must still deliver to them.
func consumerView(t *testing.T, dir string) (view []string) {
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true, Now: func() int64 { return 1 }})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	var delayed int64
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		if q.Topic == names.ScheduleTopic {
			delayed += q.Max - max(q.Min, (*assembly.Store)(s).DelayOffsets()[q.QueueID+1])
		}
		if names.OfStore(q.Topic) || q.Max == 0 {
			continue
		}
		if err := s.Compact(t.Context(), q.Topic); !errors.Is(err, compactor.ErrNotCompacted) { // each store runs its own rounds
			require.NoError(t, err)
		}
		view = append(view, fmt.Sprintf("%s/%d ends at %d", q.Topic, q.QueueID, q.Max))
		for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			require.NoError(t, err)
			view = append(view, fmt.Sprintf("%s/%d %d: %x", q.Topic, q.QueueID, r.QueueOffset, r.BodyCRC))
		}
	}
	for _, o := range (*assembly.Store)(s).ConsumerOffsets() {
		if !names.StoreGroup(o.Group) {
			view = append(view, fmt.Sprint(o))
		}
	}
	for open, err := range s.OpenTransactions(t.Context()) {
		require.NoError(t, err)
		view = append(view, fmt.Sprintf("a transaction of %d bytes is open", open.Size))
	}
	stats := s.Stats()
	return append(view, fmt.Sprintf("%d delayed, %d timers, %d jobs", delayed, stats.Timers, stats.Jobs))
}

func TestConsumersFindTheSameInAnImportOfARealStore(t *testing.T) {
	features := []string{
		"rocketstore-c1eb98c2/features/4.9-format7-killed", "rocketstore-c1eb98c2/features/5.3-format7-clean",
		"rocketstore-2b2160f4/features/4.9-format7-killed", "rocketstore-2b2160f4/features/5.3-format7-clean",
	}
	for _, name := range longtest.Size([]string{"rocketmq-3.1.4/rebuilt-continued", features[0]}, slices.Concat(golden.Names(), golden.Releases(), features)) {
		if strings.Contains(name, "batchcq") || strings.Contains(name, "badcrc") { // the store refuses to open the source
			continue
		}
		t.Run(name, func(t *testing.T) {
			from, to := golden.Unpack(t, name), golden.TempDir(t)
			lines, _ := exportOf(t, from, true)
			records, err := NewSpool(t.Context(), strings.NewReader(strings.Join(lines, "")), golden.TempDir(t))
			require.NoError(t, err)
			o := small()
			o.SegmentSize = 1 << 20
			_, err = Import(t.Context(), to, o, records, rocketstore.OpenContext)
			require.NoError(t, err)
			require.NoError(t, records.Close())
			want, got := consumerView(t, from), consumerView(t, to)
			if strings.Contains(name, "torn") { // the offset of the torn message may stay unused
				isEnd := func(fact string) bool { return strings.Contains(fact, " ends at ") }
				want, got = slices.DeleteFunc(want, isEnd), slices.DeleteFunc(got, isEnd)
			}
			if strings.HasSuffix(name, "continued") { // the log also has open transactions that RocketMQ's table has lost
				got = slices.DeleteFunc(got, func(fact string) bool { return strings.HasSuffix(fact, "open") && !slices.Contains(want, fact) })
			}
			require.ElementsMatch(t, want, got)
		})
	}
}
