package workqueue_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

func TestRetentionMovesOpenJobsAndKeepsTheirReceipts(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("stuck", "waits", "due")
		jobs := r.receive(3)
		r.ok(jobs[1].Retry(r.ctx, time.Hour))
		r.ok(jobs[2].Retry(r.ctx, 0))
		for range 3 {
			_, end := r.store.Bounds()
			require.Greater(r, r.expire().LogStart, end)
		}
		r.ok(jobs[0].Ack(r.ctx))
		r.kill()
		r.ok(r.expect("due", 2).Ack(r.ctx))
		require.Empty(r, r.drain())
		r.jump(time.Hour)
		r.ok(r.expect("waits", 2).Ack(r.ctx))
		r.finished()
	})
}

func TestAnAbandonedGroupPinsNothingAndLosesNothing(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a")
		r.expect("a", 1)
		r.ok(r.queue.Close(r.ctx))
		if r.jump(time.Hour); !r.rules.Ordered {
			r.requireReviveTopicFinished()
		}
		for range 3 {
			_, end := r.store.Bounds()
			require.Greater(r, r.expire().LogStart, end)
			r.ok(r.store.Abandon())
			r.openStore()
		}
		r.restart()
		r.ok(r.expect("a", 2).Ack(r.ctx))
		r.finished()
	})
}

func TestJobsKeepTheirSegmentWithHoldDelayed(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.options.HoldDelayed = true
		r.start("a")
		r.expect("a", 1)
		require.EqualValues(r, 1, r.expire().Kept.Jobs)
		r.ok(r.store.Close(r.ctx))
		r.openStore()
		require.EqualValues(r, 1, r.expire().Kept.Jobs)
		forced, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1, Force: true})
		r.ok(err)
		require.EqualValues(r, 1, forced.Dropped.Jobs)
	})
}

func TestNoJobIsHandedOutOfASegmentThatIsBeingDeleted(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start(numbers(2500)...)
		expired := make(chan error)
		go func() {
			_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1})
			expired <- err
		}()
		time.Sleep(50 * time.Millisecond) // retention pauses after the first segment
		jobs, err := r.queue.Receive(r.ctx, 1)
		r.ok(err)
		r.ok(<-expired)
		r.jump(time.Minute)
		require.Contains(r, r.drain(), string(jobs[0].Message.Body))
	})
}
