package workqueue_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// inEveryState leaves a retry copy, a job that waits for its retry, one in flight and an unread message.
func (r *rig) inEveryState() (inFlight *workqueue.Job) {
	r.start("waits")
	r.ok(r.expect("waits", 1).Retry(r.ctx, time.Hour))
	r.put(1, "in flight")
	inFlight = r.expect("in flight", 1)
	r.put(2, "copy")
	r.ok(r.expect("copy", 1).Retry(r.ctx, 0))
	r.put(0, "unread")
	return inFlight
}

func TestDeleteTopicEndsItsJobs(t *testing.T) {
	for name, then := range map[string]func(*rig){"open": func(*rig) {}, "kill": (*rig).kill, "restart": (*rig).restart} {
		t.Run(name, func(t *testing.T) {
			inBothOrders(t, func(r *rig) {
				job := r.inEveryState()
				time.Sleep(time.Second)
				r.ok(r.store.DeleteTopic(r.ctx, topic))
				require.ErrorIs(r, job.Retry(r.ctx, 0), workqueue.ErrExpired)
				require.Zero(r, r.store.Stats().Jobs)
				then(r)
				require.Empty(r, r.drain())
				time.Sleep(time.Second)
				require.Empty(r, (*assembly.Store)(r.store).ConsumedTopics(group))
				require.Empty(r, r.bodies(retryTopic))
				r.put(0, "new")
				r.expireAll()
				r.ok(r.expect("new", 1).Retry(r.ctx, 0))
				r.ok(r.commit(r.resultOf(r.expect("new", 2))))
				r.kill()
				r.finished()
				require.NotContains(r, r.logged(), "ERROR")
			})
		})
	}
}

func TestDeleteTopicSparesTheCopiesOfAGroupWithTheSameRetryTopic(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openStore()
		for _, names := range [][2]string{{"b_c", "a"}, {"c", "a_b"}} {
			r.openQueue(names[0], names[1])
			r.send(&message.Message{Topic: names[0], Body: []byte(names[0])})
			r.ok(r.expect(names[0], 1).Retry(r.ctx, 0))
			r.ok(r.queue.Close(r.ctx))
		}
		r.ok(r.store.DeleteTopic(r.ctx, "c"))
		r.openQueue("c", "a_b")
		require.Empty(r, r.drain())
		r.openQueue("b_c", "a")
		require.Equal(r, []string{"b_c"}, r.drain())
	})
}

func TestTrimEndsTheJobsOfItsMessages(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("waits", "trimmed", "stays")
		r.ok(r.expect("waits", 1).Retry(r.ctx, time.Hour))
		r.ok(r.store.Trim(r.ctx, topic, 0, 2))
		require.Zero(r, r.store.Stats().Jobs)
		require.Equal(r, []string{"stays"}, r.drain())
		r.finished()
		require.NotContains(r, r.logged(), "ERROR")
	})
}

func TestTopicAgeSparesJobs(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.options.Retention.TopicAge = func(string) time.Duration { return time.Second }
		r.inEveryState()
		r.ok(r.queue.Close(r.ctx))
		time.Sleep(2 * time.Minute)
		r.jump(time.Hour)
		r.restart()
		require.Subset(r, r.drain(), []string{"waits", "in flight", "copy"})
		time.Sleep(2 * time.Minute)
		require.Empty(r, append(r.bodies(topic), r.bodies(retryTopic)...))
	})
}

func TestNeitherKeptNorFinishedJobsKeepATrimmedLog(t *testing.T) {
	bubble(t, func(r *rig) {
		r.inEveryState()
		r.forces = true
		r.expireAll()
		_, end := r.store.Bounds()
		reclaim := func() int64 {
			r.fill()
			r.ok(r.store.DeleteTopic(r.ctx, "Filler"))
			time.Sleep(3 * time.Second)
			start, _ := r.store.Bounds()
			return start
		}
		require.Greater(r, reclaim(), end)
		_, end = r.store.Bounds()
		r.jump(time.Hour)
		require.ElementsMatch(r, []string{"waits", "in flight", "copy"}, r.drain())
		require.Greater(r, reclaim(), end)
		require.True(r, (*assembly.Store)(r.store).Kept().List().IsEmpty())
	})
}

func TestCopiesAfterTheLastTrimDoNotKeepADiskFull(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		bubble(t, func(r *rig) {
			r.start(slices.Repeat([]string{strings.Repeat("x", segment/3)}, 12)...)
			copyAll := func() {
				for range 12 {
					r.ok(r.receive(1)[0].Retry(r.ctx, time.Minute))
				}
				time.Sleep(2 * time.Minute)
			}
			copyAll()
			r.ok(r.store.Trim(r.ctx, topic, 0, 12))
			copyAll()
			require.Len(r, r.drain(), 12)
			r.put(0, "kept")
			time.Sleep(time.Minute)
			if restarts {
				r.restart()
			}
			r.disk.Limit(r.disk.Used())
			large := &message.Message{Topic: "Large", Body: make([]byte, segment/2)}
			oldStart, _ := r.store.Bounds()
			for {
				_, err := r.store.Put(r.ctx, large)
				// Deletion may make room before any put has failed. Further puts would then fill that room for good.
				if start, _ := r.store.Bounds(); err != nil || start > oldStart {
					break
				}
			}
			time.Sleep(time.Minute)
			r.send(large)
			require.Equal(r, []string{"kept"}, r.drain())
		})
	}
}

func TestADiskFullOfTimersIsNotCopiedWithoutARule(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		r.expire()
		r.ok(r.store.DeleteTopic(r.ctx, "Filler"))
		time.Sleep(time.Minute)
		r.disk.Limit(r.disk.Used() + 12*segment)
		timer := &message.Message{Topic: topic, Body: make([]byte, segment/8)}
		timer.SetDeliverAt(time.Now().Add(time.Hour))
		for err := error(nil); err == nil; time.Sleep(10 * time.Second) {
			_, err = r.store.Put(r.ctx, timer)
		}
		_, end := r.store.Bounds()
		time.Sleep(time.Minute)
		start, later := r.store.Bounds()
		require.Positive(r, start)
		require.Equal(r, end, later)
		r.disk.Limit(0)
	})
}

func TestTurningKeepUnconsumedOnRepeatsNoJob(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.ok(r.expect("a", 1).Ack(r.ctx))
		r.ok(r.store.SetRetention(r.ctx, rocketstore.Retention{KeepUnconsumed: true}))
		time.Sleep(time.Second)
		require.Empty(r, r.drain())
	})
}

func TestKeepUnconsumedKnowsAGroupFromItsOpening(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Retention = rocketstore.Retention{KeepUnconsumed: true, TopicAge: func(string) time.Duration { return time.Second }}
		r.start()
		r.ok(r.store.Abandon())
		r.openStore()
		r.put(2, "unread")
		time.Sleep(2 * time.Minute)
		r.openQueue(topic, group)
		require.Equal(r, []string{"unread"}, r.drain())
	})
}
