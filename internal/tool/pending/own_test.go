package pending_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func newStore(t testing.TB) (*rocketstore.Store, string) {
	t.Helper()
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		Sync: rocketstore.SyncInterval, Dialect: "5.3", SegmentSize: 1 << 20, QueueSegmentSize: 20000, IndexSlots: 100, IndexEntries: 4000,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
	return s, dir
}

// put stores a message with properties of the form NAME=VALUE, and returns its physical offset.
func put(t testing.TB, s *rocketstore.Store, topic, key string, properties ...string) int64 {
	t.Helper()
	text := strings.ReplaceAll(strings.Join(append(properties, "KEYS="+key), "\x02"), "=", "\x01")
	r, err := s.Put(t.Context(), &message.Message{Topic: topic, Body: make([]byte, 1000), Properties: message.Properties(text)})
	require.NoError(t, err)
	return r.PhysicalOffset
}

func TestEachCopyAppearsOnceUnderItsRealTopic(t *testing.T) {
	s, dir := newStore(t)
	put(t, s, "T", "rolled", "TIMER_DELAY_SEC=9000")
	for range 2100 {
		put(t, s, "Filler", "f")
	}
	gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 2 << 20})
	require.NoError(t, err)
	require.Positive(t, gone.LogStart)
	require.NoError(t, s.CancelTimer(t.Context(), put(t, s, "T", "cancelled", "TIMER_DELAY_SEC=9000")))
	put(t, s, "Gone", "deleted", "TIMER_DELAY_SEC=9000")
	put(t, s, "Gone", "deleted", "DELAY=18")
	require.NoError(t, s.DeleteTopic(t.Context(), "Gone"))
	put(t, s, "%RETRY%a_b", "scheduled", "RETRY_TOPIC=T", "DELAY=18")
	put(t, s, "%RETRY%a_b", "read", "RETRY_TOPIC=T")
	put(t, s, "%RETRY%a_b", "unread", "RETRY_TOPIC=T")
	s.SetConsumerOffset("%RETRY%a_b", "a_b", 0, 1)
	put(t, s, "%RETRY%a_b_c_d", "v1", "1ST_POP_TIME=1")
	s.SetConsumerOffset("c_d", "a_b", 0, 0)
	put(t, s, "%DLQ%a_b", "trimmed", "RETRY_TOPIC=T")
	put(t, s, "%DLQ%a_b", "popped", "RETRY_TOPIC=%RETRY%a_b_c_d")
	require.NoError(t, s.Trim(t.Context(), "%DLQ%a_b", 0, 1))
	require.NoError(t, s.Close(t.Context()))
	require.Equal(t, []string{
		"timer T rolled", "retry T a_b scheduled", "retry T a_b unread", "retry c_d a_b v1", "dead c_d a_b popped",
	}, lines(list(t, dir, pending.Query{})))
}

func TestTheSecondFormOfARetryTopicNeedsNoTables(t *testing.T) {
	var r read.LogRecord
	r.Topic = []byte("%RETRY%a_b+c_d")
	require.Equal(t, pending.Item{Kind: pending.Retry, Topic: "c_d", Group: "a_b"}, new(pending.Tables).Origin(&r))
}

func TestJobsOfWorkQueues(t *testing.T) {
	s, dir := newStore(t)
	ctx := t.Context()
	work := func(topic string, ordered bool, plans ...string) {
		q, err := workqueue.Open(s, topic, "g", &workqueue.Options{Invisible: time.Hour, Ordered: ordered})
		require.NoError(t, err)
		receive := func() *workqueue.Job {
			jobs, err := q.Receive(ctx, 1)
			require.NoError(t, err)
			return jobs[0]
		}
		for _, plan := range plans {
			put(t, s, topic, plan)
			job := receive()
			for step := range strings.SplitSeq(plan, "-") {
				switch step {
				case "ack":
					err = job.Ack(ctx)
				case "reject":
					err = job.Reject(ctx)
				case "extend":
					err = job.Extend(ctx, 2*time.Hour)
				case "again":
					err, job = job.Retry(ctx, 0), receive()
				}
				require.NoError(t, err)
			}
		}
		put(t, s, topic, "unreceived")
		require.NoError(t, q.Close(ctx))
	}
	work("T", false, "hold", "ack", "extend", "extend-ack", "reject", "again", "again-ack", "again-reject")
	work("Fifo", true, "ack", "again")
	require.NoError(t, s.Close(ctx))
	require.Equal(t, []string{
		"unacknowledged T g hold", "unacknowledged T g extend", "dead T g reject", "unacknowledged T g again", "dead T g again-reject",
		"unacknowledged Fifo g again",
	}, lines(list(t, dir, pending.Query{})))
	var attempts []int
	for _, it := range list(t, dir, pending.Query{}) {
		attempts = append(attempts, it.Attempts)
	}
	require.Equal(t, []int{1, 1, 1, 2, 2, 2}, attempts)
}

// BenchmarkList reads 100,000 finished messages between two dead letters.
func BenchmarkList(b *testing.B) {
	s, dir := newStore(b)
	put(b, s, "%DLQ%g", "first")
	for range 100_000 {
		put(b, s, "T", "k")
	}
	b.SetBytes(put(b, s, "%DLQ%g", "last"))
	require.NoError(b, s.Close(b.Context()))
	b.ReportAllocs()
	for b.Loop() {
		require.Len(b, list(b, dir, pending.Query{}), 2)
	}
}
