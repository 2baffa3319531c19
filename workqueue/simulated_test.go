package workqueue_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// The simulation has found the faults that these tests show.

func TestGroupIsDeletedWhileAReplacedJobRuns(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		r.putJob("old", workqueue.PutOptions{Name: "n"})
		job := r.expect("old", 1)
		r.putJob("new", workqueue.PutOptions{Name: "n", Replace: true})
		r.ok(r.store.ConsumerGroup(group).Delete(r.ctx))
		require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired)
	})
}

func TestQueueOpensAfterAPostponedJobCouldNotBeCopied(t *testing.T) {
	bubble(t, func(r *rig) {
		disk := crashfs.New(r.disk)
		r.options.FS, r.options.MaxMapped = disk, 1
		r.start("a")
		job := r.expect("a", 1)
		for range 3 {
			r.send(&message.Message{Topic: "Noise", Body: make([]byte, segment*2/3)})
		}
		r.ok(job.Postpone(r.ctx, time.Minute))
		r.restart()
		const first = "commitlog/00000000000000000000"
		disk.Fail(crashfs.OpOpen, first, syscall.EMFILE)
		r.pass(time.Minute)
		r.ok(r.queue.Close(r.ctx))
		r.openQueue(topic, group)
		disk.Fail(crashfs.OpOpen, first, nil)
		r.pass(0)
		r.expect("a", 1)
	})
}

func TestKeptMessageOfADeletedGroupHoldsNoName(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		old := r.putJob("old", workqueue.PutOptions{Name: "n"})
		r.ok(r.expect("old", 1).Retry(r.ctx, time.Hour))
		r.pass(0)
		r.expireAll()
		require.Empty(r, r.bodies(topic))
		r.ok(r.store.ConsumerGroup(group).Delete(r.ctx))
		r.openQueue(topic, group)
		r.putJob("new", workqueue.PutOptions{Name: "n"})
		r.requireState(old, workqueue.Finished)
		require.Equal(r, []string{"new"}, r.drain())
	})
}

func TestLastRunOfAScheduleComesOnceAlthoughTheClockGoesBack(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		last := r.in(time.Hour)
		once := scheduleFunc(func(t time.Time) time.Time {
			if t.Before(last) {
				return last
			}
			return time.Time{}
		})
		r.ok(r.queue.Repeat(r.ctx, "report", once, bodyOf("run")))
		r.pass(time.Hour)
		r.pass(-time.Hour)
		r.ok(r.queue.Repeat(r.ctx, "report", once, bodyOf("run")))
		require.Equal(r, []string{"run"}, r.drain())
		r.pass(0)
		r.finished()
	})
}

func TestQueueOpensAfterAFollowerHasExpired(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.MayExpire, r.rules.Invisible, r.forces = true, time.Hour, true
		r.start()
		r.putJob("old", workqueue.PutOptions{Name: "n"})
		r.expect("old", 1)
		r.putJob("new", workqueue.PutOptions{Name: "n", Replace: true})
		require.Empty(r, r.receive(1))
		r.pass(0)
		r.ok(r.queue.Close(r.ctx))
		r.expireAll()
		r.openQueue(topic, group)
	})
}
