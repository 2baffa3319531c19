package workqueue_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestRetentionKeepsOpenJobsWithTheirIDsAndReceipts(t *testing.T) {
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
		due := r.expect("due", 2)
		require.Equal(r, jobs[2].ID(), due.ID())
		r.ok(due.Ack(r.ctx))
		require.Empty(r, r.drain())
		r.jump(time.Hour)
		waits := r.expect("waits", 2)
		require.Equal(r, jobs[1].ID(), waits.ID())
		r.ok(waits.Ack(r.ctx))
		r.finished()
	})
}

func TestAnAbandonedGroupPinsNothingAndLosesNothing(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a")
		r.expect("a", 1)
		r.ok(r.queue.Close(r.ctx))
		r.jump(time.Hour)
		if !r.rules.Ordered {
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

func TestTheRetriesOfAForgottenGroupAreNotPending(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.ok(r.expect("a", 1).Retry(r.ctx, 0))
		r.ok(r.queue.Close(r.ctx))
		r.store.ForgetConsumerOffsets(func(_, name string) bool { return name == group })
		r.expire()
		require.Empty(r, r.bodies(retryTopic))
	})
}

func TestSlowWorkersLoseNoJobToRetentionBySize(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Retention.MaxBytes, r.rules = 3*segment, workqueue.Options{Invisible: 2 * time.Second, MaxAttempts: 1000}
		r.start()
		var done []string
		for i, body := range numbers(120) {
			r.put(int32(i%3), body)
			jobs := r.receive(100)
			r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment/2)})
			time.Sleep(300 * time.Millisecond)
			for n, job := range jobs {
				switch (i + n) % 3 {
				case 0:
					r.ok(job.Retry(r.ctx, time.Duration(i%5)*time.Second))
				case 1:
					r.ok(job.Ack(r.ctx))
					done = append(done, string(job.Message.Body))
				}
			}
			if i%25 == 0 {
				r.restart()
			}
		}
		start, end := r.store.Bounds()
		require.Less(r, end-start, int64(6*segment))
		r.jump(time.Hour)
		require.ElementsMatch(r, numbers(120), append(done, r.drain()...))
	})
}

func TestJobsKeepTheirSegmentWithNoKeptFiles(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.options.Retention.NoKeptFiles = true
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

func TestAQueueThatRetentionHasRemovedContinues(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b")
		r.drain()
		r.expire()
		r.restart()
		time.Sleep(time.Second)
		require.Equal(r, map[int32]int64{0: 2}, (*assembly.Store)(r.store).GroupOffsets(topic, group))
		r.put(0, "c")
		require.Equal(r, []string{"c"}, r.drain())
	})
}

func TestRetentionComesToRestWhenJobsAndTimersExceedMaxBytes(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		timed := &message.Message{Topic: "Later", Body: make([]byte, 300)}
		timed.SetDeliverAt(time.UnixMilli(r.now()).Add(time.Hour))
		for range 600 {
			r.put(0, "a")
			r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour))
			r.send(timed)
		}
		r.ok(r.store.SetRetention(r.ctx, rocketstore.Retention{MaxBytes: 4 * segment}))
		time.Sleep(11 * time.Second)
		_, before := r.store.Bounds()
		time.Sleep(time.Minute)
		_, after := r.store.Bounds()
		require.Equal(r, before, after)
		r.jump(time.Hour)
		require.Len(r, r.drain(), 600)
	})
}

func TestTheCheckPointsOfFinishedJobsKeepNoSegment(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Retention.MaxBytes = 4 * segment
		r.start()
		for range 1000 {
			r.put(0, "a")
			job := r.expect("a", 1)
			r.ok(job.Extend(r.ctx, time.Hour))
			r.ok(job.Ack(r.ctx))
		}
		time.Sleep(2 * time.Minute)
		start, end := r.store.Bounds()
		require.LessOrEqual(r, end-start, int64(4*segment))
		r.finished()
	})
}

func TestRetentionLetsNoOrderedJobOvertake(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		w := r.startRemote("first", "second")
		synctest.Wait() // for the first save of the offset
		run, err := w.Receive(r.ctx, &jobs.Request{Max: 2, Invisible: time.Minute, NoWait: true}, nil)
		r.ok(err)
		r.ok(run[1].Retry(r.ctx, 0, nil))
		r.kill() // the log knows only the second job
		r.expect("first", 1)
		r.ok(r.queue.Close(r.ctx))
		r.expire()
		r.jump(time.Hour)
		r.openQueue(topic, group)
		require.Equal(r, []string{"first", "second"}, r.drain())
	})
}

func TestTheRetryOfANewGroupOutlivesAKillAndRetention(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("retried")
		job := r.expect("retried", 1)
		for range 2 {
			r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment*2/3)})
		}
		r.ok(job.Retry(r.ctx, 0))
		r.ok(r.store.Abandon()) // before the group's first tick
		r.openStore()
		_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1}) // takes the mark of the handout
		r.ok(err)
		r.ok(r.store.Close(r.ctx))
		r.openStore()
		r.expire()
		r.openQueue(topic, group)
		require.Equal(r, []string{"retried"}, r.drain())
	})
}
