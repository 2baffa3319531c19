package jobs_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/test/jobtest"
	"github.com/rocketstore/rocketstore/message"
)

func requireCounts(r *jobtest.Rig, finished, failed, dead int64) {
	r.Helper()
	want := rocketstore.JobCounts{Topic: jobtest.Key.Topic, Group: jobtest.Key.Name, Finished: finished, Failed: failed, Dead: dead}
	require.Equal(r, []rocketstore.JobCounts{want}, r.Store.Stats().JobCounts)
}

// rebuildTable cuts nothing from the log, which makes the service read its groups again.
func rebuildTable(r *jobtest.Rig) {
	require.NoError(r, r.Service.Truncate(r.Context(), func(context.Context) error { return nil }))
}

func reopen(r *jobtest.Rig, order board.Order) {
	require.NoError(r, r.Service.CloseAllQueues(r.Context()))
	var err error
	r.Queue, err = r.Service.Open(jobtest.Key.Topic, jobtest.Key.Name, jobs.Config{Attempts: 2, Order: order})
	require.NoError(r, err)
}

func TestEachKindOfAcknowledgementCountsOnce(t *testing.T) {
	for _, work := range []time.Duration{0, time.Second} { // the log knows a slow job
		jobtest.Run(t, []string{"a", "b", "c"}, func(r *jobtest.Rig) {
			got := r.Receive("a", "b", "c")
			time.Sleep(work)
			require.NoError(r, got[0].Ack(r.Context()))
			require.ErrorIs(r, got[0].Ack(r.Context()), jobs.ErrExpired)
			_, err := r.Queue.AckMany(r.Context(), []jobs.Receipt{got[0].Handle(), got[1].Handle(), got[1].Handle()})
			require.NoError(r, err)
			b := r.Store.NewBatch()
			got[2].AckIn(b)
			got[2].AckIn(b)
			requireCounts(r, 2, 0, 0)
			_, err = b.Commit(r.Context())
			require.NoError(r, err)
			requireCounts(r, 3, 0, 0)
		})
	}
}

func TestFailuresAndDeadLettersCountOnce(t *testing.T) {
	for _, order := range []board.Order{board.Unordered, board.ByKey} {
		jobtest.Run(t, []string{"a", "b", "c"}, func(r *jobtest.Rig) {
			reopen(r, order)
			got := r.Receive("a", "b", "c")
			require.NoError(r, got[0].Retry(r.Context(), time.Second, nil))
			require.NoError(r, got[1].Reject(r.Context()))
			requireCounts(r, 0, 1, 1)
			time.Sleep(time.Minute + time.Second)
			requireCounts(r, 0, 2, 1)
			rebuildTable(r)
			require.NoError(r, r.Receive("a", "c")[0].Retry(r.Context(), 0, nil))
			requireCounts(r, 0, 3, 2)
			time.Sleep(time.Second) // the log learns of the other attempt
			rebuildTable(r)
			time.Sleep(time.Minute + time.Second)
			requireCounts(r, 0, 4, 3)
		})
	}
}

func TestAJobThatIsGivenBackHasNotFailed(t *testing.T) {
	for _, order := range []board.Order{board.Unordered, board.ByKey} {
		jobtest.Run(t, []string{"a", "b"}, func(r *jobtest.Rig) {
			reopen(r, order)
			got := r.Receive("a", "b")
			time.Sleep(time.Second)
			require.NoError(r, got[0].Postpone(r.Context(), time.Minute))
			require.NoError(r, got[1].Release(r.Context()))
			rebuildTable(r)
			time.Sleep(2 * time.Minute)
			r.Receive("a", "b")
			require.Empty(r, r.Store.Stats().JobCounts)
		})
	}
}

func TestOnlyTheChangeOfARenewedJobIsAFailure(t *testing.T) {
	jobtest.Run(t, []string{"a", "b"}, func(r *jobtest.Rig) {
		for _, holder := range []context.Context{nil, r.Context()} {
			got, err := r.Queue.Receive(r.Context(), &jobs.Request{Max: 1, Invisible: time.Minute, Holder: holder}, nil)
			require.NoError(r, err)
			_, err = got[0].Change(r.Context(), time.Minute)
			require.NoError(r, err)
		}
		requireCounts(r, 0, 1, 0)
		time.Sleep(2 * time.Minute)
		requireCounts(r, 0, 2, 0)
	})
}

func TestABatchThatIsNotStoredCountsNothing(t *testing.T) {
	jobtest.Run(t, []string{"a"}, func(r *jobtest.Rig) {
		b := r.Store.NewBatch()
		r.Receive("a")[0].AckIn(b)
		var err error
		r.Queue, err = r.Service.Open(jobtest.Key.Topic, "waiters", jobs.Config{Attempts: 2})
		require.NoError(r, err)
		released := r.Receive("a")[0]
		released.AckIn(b)
		require.NoError(r, released.Release(r.Context()))
		_, err = b.Commit(r.Context())
		require.ErrorIs(r, err, jobs.ErrExpired)
		require.Empty(r, r.Store.Stats().JobCounts)
	})
}

func TestCountsLastUntilTheGroupOrTheTopicIsDeleted(t *testing.T) {
	jobtest.Run(t, nil, func(r *jobtest.Rig) {
		finishOne := func() {
			reopen(r, board.Unordered)
			_, err := r.Store.Put(r.Context(), &message.Message{Topic: jobtest.Key.Topic, Body: []byte("a")})
			require.NoError(r, err)
			got, err := r.Queue.Receive(r.Context(), &jobs.Request{Max: 1, Invisible: time.Minute}, nil)
			require.NoError(r, err)
			require.NoError(r, got[0].Ack(r.Context()))
		}
		finishOne()
		rebuildTable(r)
		finishOne()
		requireCounts(r, 2, 0, 0)
		require.NoError(r, admin.DeleteGroup(r.Context(), r.Service, jobtest.Key.Name, func() {}))
		require.Empty(r, r.Store.Stats().JobCounts)
		finishOne()
		requireCounts(r, 1, 0, 0)
		require.NoError(r, r.Store.DeleteTopic(r.Context(), jobtest.Key.Topic))
		require.Empty(r, r.Store.Stats().JobCounts)
	})
}
