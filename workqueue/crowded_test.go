package workqueue_test

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const smallSegment = 4096

// openUnderMaxBytes puts some jobs, and then sets a limit of some segments.
func openUnderMaxBytes(t *testing.T, jobs int, segments int64) *workqueue.Queue {
	s, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: smallSegment, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Abandon() })
	q, err := workqueue.Open(s, "Jobs", "workers", nil)
	require.NoError(t, err)
	for range jobs {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Jobs", Body: make([]byte, 500)})
		require.NoError(t, err)
	}
	require.NoError(t, s.SetRetention(t.Context(), rocketstore.Retention{MaxBytes: segments * smallSegment}))
	synctest.Wait()
	return q
}

func TestWorkersGetJobsUnderALimitOfOneSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := openUnderMaxBytes(t, 1, 1).TryReceive(t.Context(), 1)
		require.NoError(t, err)
		require.Len(t, got, 1)
	})
}

func TestAFailedJobDoesNotHoldUpAStoreThatIsPastItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = 100
		q := openUnderMaxBytes(t, jobs, 4)
		for i := range jobs {
			got, err := q.TryReceive(t.Context(), 1)
			require.NoError(t, err)
			require.Len(t, got, 1)
			if i == 0 {
				require.NoError(t, got[0].Fail(t.Context(), errors.New("poison"), time.Hour))
			} else {
				require.NoError(t, got[0].Ack(t.Context()))
			}
		}
	})
}

func TestAClosedQueueKeepsTheJobsThatFollowADeletionOfItsTopic(t *testing.T) {
	s, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: smallSegment})
	require.NoError(t, err)
	defer func() { _ = s.Abandon() }()
	q, err := workqueue.Open(s, "Jobs", "workers", nil)
	require.NoError(t, err)
	require.NoError(t, q.Close(t.Context()))
	require.NoError(t, s.DeleteTopic(t.Context(), "Jobs"))
	for range 20 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Jobs", Body: make([]byte, 1000)})
		require.NoError(t, err)
	}
	firstAfterExpire := func() int64 {
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		info, _ := s.Queue("Jobs", 0)
		return info.Min
	}
	require.Zero(t, firstAfterExpire())
	require.NoError(t, s.ConsumerGroup("workers").Delete(t.Context()))
	require.Positive(t, firstAfterExpire())
}

func TestAGapAtTheEndOfAQueueOwesNoRoom(t *testing.T) {
	o := &rocketstore.Options{FS: memfs.New(), SegmentSize: smallSegment, Logger: slog.New(slog.DiscardHandler)}
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: "Jobs"})
	require.NoError(t, err)
	q, err := workqueue.Open(s, "Jobs", "workers", nil)
	require.NoError(t, err)
	got, err := q.Receive(t.Context(), 1)
	require.NoError(t, err)
	require.NoError(t, got[0].Ack(t.Context()))
	require.NoError(t, q.Close(t.Context()))
	s.SetConsumerOffset("Jobs", "reader", 0, 1000) // the next opening continues the queue there
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Abandon())

	o.Retention.MaxBytes = 8 * smallSegment
	s, err = rocketstore.Open("", o)
	require.NoError(t, err)
	defer func() { _ = s.Abandon() }()
	res, err := s.Put(t.Context(), &message.Message{Topic: "Jobs"})
	require.NoError(t, err)
	require.EqualValues(t, 1000, res.QueueOffset)
}
