package jobs_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/test/jobtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

func TestAPromptJobCostsNoCheckPoint(t *testing.T) {
	jobtest.Run(t, []string{"a"}, func(r *jobtest.Rig) {
		require.NoError(r, r.Receive("a")[0].Ack(r.Context()))
		time.Sleep(time.Second)
		require.Zero(r, r.Service.Store.NextOffset(names.TimerTopic, 0))
		r.Crash()
		r.Receive()
	})
}

func TestTheOffsetPassesASlowJobWhoseReceiptOutlivesACrash(t *testing.T) {
	jobtest.Run(t, []string{"slow"}, func(r *jobtest.Rig) {
		receipt := r.Receive("slow")[0].Handle()
		time.Sleep(time.Second)
		offset, _ := r.Store.ConsumerOffset(jobtest.Key.Topic, jobtest.Key.Name, 0)
		require.EqualValues(r, 1, offset)
		r.Crash()
		r.Receive()
		lease, err := r.Queue.Find(r.Context(), receipt)
		require.NoError(r, err)
		require.NoError(r, lease.Ack(r.Context()))
		_, err = r.Queue.Find(r.Context(), receipt)
		require.ErrorIs(r, err, jobs.ErrSettled)
	})
}

func TestAJobWhoseTimeIsOverComesAgainUntilItsAttemptsAreUsed(t *testing.T) {
	jobtest.Run(t, []string{"a"}, func(r *jobtest.Rig) {
		first := r.Receive("a")[0]
		time.Sleep(time.Minute + time.Second)
		require.ErrorIs(r, first.Ack(r.Context()), jobs.ErrExpired)
		require.Equal(r, 2, r.Receive("a")[0].Attempt)
		time.Sleep(time.Minute + time.Second)
		r.Receive()
		require.EqualValues(r, 1, r.Service.Store.NextOffset(jobtest.Key.DeadLetters(), 0))
	})
}

func TestAckManyLeavesOnlyTheReceiptsWithoutAJob(t *testing.T) {
	jobtest.Run(t, []string{"a", "b"}, func(r *jobtest.Rig) {
		got := r.Receive("a", "b")
		left, err := r.Queue.AckMany(r.Context(), []jobs.Receipt{got[0].Handle(), {Offset: 9}, got[1].Handle()})
		require.NoError(r, err)
		require.Equal(r, []int{1}, left)
		open, _ := r.Service.Stats()
		require.Zero(r, open)
	})
}
