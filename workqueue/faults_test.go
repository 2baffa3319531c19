package workqueue_test

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestAnAttemptWithAShortInvisibleTimeCountsAfterAKill(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.rules.Invisible = 100 * time.Millisecond
		r.start("a")
		r.expect("a", 1)
		time.Sleep(2 * time.Second)
		r.kill()
		r.expect("a", 2)
	})
}

func TestANewMessageInheritsNothingFromACutJob(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.options.HoldDelayed = true
		r.start("cut")
		r.expect("cut", 1)
		r.ok(r.queue.Close(r.ctx))
		r.ok(r.store.Truncate(r.ctx, 0))
		r.put(0, "new")
		r.restart()
		r.expect("new", 1)
	})
}

func TestRetentionWritesNoCopyOfAJobIntoTheLog(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Retention, r.rules.Invisible = rocketstore.Retention{MaxBytes: segment}, 24*time.Hour
		r.start("a")
		job := r.expect("a", 1)
		r.send(&message.Message{Topic: "Late", Properties: message.PropertyDelay + "\x0114\x02"}) // ten minutes
		for range 10 {
			r.send(&message.Message{Topic: "Noise", Body: make([]byte, segment*2/3)})
			time.Sleep(time.Second)
		}
		require.Empty(r, (*assembly.Store)(r.store).Jobs().Source().QueueIDs(retryTopic))
		r.jump(time.Hour)
		time.Sleep(time.Minute)
		start, end := r.store.Bounds()
		require.LessOrEqual(r, end-start, int64(segment))
		r.ok(job.Ack(r.ctx))
	})
}

func TestAJobThatCouldNotBeReadStaysDue(t *testing.T) {
	bubble(t, func(r *rig) {
		disk := crashfs.New(r.disk)
		r.options.FS, r.options.MaxMapped = disk, 1
		r.start("a")
		for range 3 {
			r.send(&message.Message{Topic: "Noise", Body: make([]byte, segment*2/3)})
		}
		r.restart()
		const first = "commitlog/00000000000000000000"
		disk.Fail(crashfs.OpOpen, first, syscall.EMFILE)
		_, err := r.queue.Receive(r.ctx, 1)
		require.ErrorIs(r, err, syscall.EMFILE)
		disk.Fail(crashfs.OpOpen, first, nil)
		time.Sleep(2 * time.Second)
		r.expect("a", 1)
	})
}

func TestAJobThatMustComeAloneDoesNotStarve(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("suspect")
		for range 2 {
			r.expect("suspect", 1)
			r.kill()
		}
		r.send(&message.Message{Topic: retryTopic, Body: []byte("retry")})
		time.Sleep(time.Second)
		var got []string
		for range 3 {
			for _, job := range r.receive(8) {
				got = append(got, string(job.Message.Body))
				r.ok(job.Retry(r.ctx, 0))
			}
		}
		require.Contains(r, got, "suspect")
	})
}

func TestAWorkQueueShowsNoOffsetsThatTheDispatchLimitHolds(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b")
		r.ok(r.commit(r.resultOf(r.expect("a", 1))))
		r.ok(r.expect("b", 1).Ack(r.ctx))
		_, end := r.store.Bounds()
		r.ok((*assembly.Store)(r.store).LimitDispatch(end))
		b := r.store.NewBatch()
		b.SetOffset(topic, "other", 0, 1)
		r.ok(r.commit(b))
		time.Sleep(2 * time.Second)
		require.Empty(r, (*assembly.Store)(r.store).GroupOffsets(topic, "other"))
		r.finished()
	})
}

func TestRolledJobsDoNotStartTheNextDeletion(t *testing.T) {
	bubble(t, func(r *rig) {
		const size = 4096
		r.options.SegmentSize = size
		r.start(slices.Repeat([]string{"a"}, 6)...)
		require.Len(r, r.receive(6), 6)
		r.send(&message.Message{Topic: "Noise", Body: make([]byte, size-280)})
		r.ok(r.store.SetRetention(r.ctx, rocketstore.Retention{MaxBytes: size})) // it would refuse those puts
		time.Sleep(time.Second)
		_, end := r.store.Bounds()
		require.Less(r, end, int64(8*size))
		r.jump(time.Hour)
		require.Len(r, r.drain(), 6)
	})
}

func TestAnOldMarkHidesNoMessageInAQueueThatStartsAgain(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("old")
		job := r.expect("old", 1)
		for range 2 {
			r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment/2)})
		}
		r.ok(r.commit(r.resultOf(job)))
		r.ok(r.store.Abandon())
		r.options.HoldDelayed = true
		r.openStore()
		_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1, Force: true}) // the kill has lost the offset that passes the job
		r.ok(err)
		r.ok(r.store.Close(r.ctx))
		r.ok(r.disk.Remove("config/rocketstoreQueues.json"))
		r.start("new")
		r.expect("new", 1)
	})
}

func TestAShortAttemptOfAJobThatHasWaitedInLineCountsAfterAKill(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules = workqueue.Options{OrderByKey: true, Invisible: 100 * time.Millisecond}
		r.start()
		r.putKeyed("a1", "a2")
		first := r.receive(2)[0]
		r.ok(first.Extend(r.ctx, time.Hour))
		time.Sleep(2 * time.Second)
		r.ok(first.Ack(r.ctx))
		r.expect("a2", 1)
		time.Sleep(2 * time.Second)
		r.kill()
		r.expect("a2", 2)
	})
}
