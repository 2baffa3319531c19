package workqueue_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// ruleTopics gives all topics the same rules.
func (r *rig) ruleTopics(rules rocketstore.TopicRules) {
	r.options.Retention.Topic = func(string) rocketstore.TopicRules { return rules }
}

// fillTopic puts jobs of 1,000 bytes until the topic refuses one, and returns their number.
func (r *rig) fillTopic(name string) (n int) {
	for ; n < 1000; n++ {
		if _, err := r.store.Put(r.ctx, &message.Message{Topic: name, Body: make([]byte, 900)}); err != nil {
			require.ErrorIs(r, err, rocketstore.ErrDiskFull)
			require.Regexp(r, "topic "+name+" .*"+group, err.Error())
			return n
		}
	}
	r.Fatal("the topic takes any number of jobs")
	return n
}

func TestAnIdleQueueThatDropsFinishedJobsTakesAFewSegments(t *testing.T) {
	jobs := longtest.Size(100, 1500)
	inAllKinds(t, func(r *rig) {
		r.ruleTopics(rocketstore.TopicRules{DropFinished: true})
		r.start()
		backoff := 12 * time.Second // the retries go on after the last trim
		if r.rules.Ordered {
			backoff = time.Millisecond
		}
		var done atomic.Int64
		run := r.run(&workqueue.RunOptions{Workers: 8, Backoff: func(int) time.Duration { return backoff }}, func(_ context.Context, job *workqueue.Job) error {
			if job.ID().Offset%40 == 0 {
				time.Sleep(3 * time.Second) // it gets a check point
			}
			if job.Attempt < 4 {
				return errors.New(strings.Repeat("no ", 100))
			}
			done.Add(1)
			return nil
		})
		for range jobs {
			r.put(0, strings.Repeat("x", 4000))
		}
		for done.Load() < int64(jobs) {
			time.Sleep(time.Second)
		}
		time.Sleep(30 * time.Second)
		r.status(0, 0, 0, 0)
		_, end := r.store.Bounds()
		require.Greater(r, end, int64(6*segment))
		r.requireSmallLog()
		require.Less(r, r.disk.Used(), int64(12*segment), "with the reserve and the files of the queues")
		require.Empty(r, r.bodies(topic))
		time.Sleep(time.Minute)
		_, now := r.store.Bounds()
		require.Equal(r, end, now, "an idle queue writes nothing")
		run.stop()
		r.finished()
	})
}

func TestDropFinishedKeepsAnOpenJobAndADeadLetterButNothingAfterThem(t *testing.T) {
	bubble(t, func(r *rig) {
		r.ruleTopics(rocketstore.TopicRules{DropFinished: true, MaxBytes: 2 * segment})
		r.start("stuck", "dead")
		r.ok(r.expect("stuck", 1).Postpone(r.ctx, time.Hour))
		r.ok(r.expect("dead", 1).Reject(r.ctx))
		for range 20 * 4 {
			r.put(0, strings.Repeat("x", segment/5))
			require.Len(r, r.drain(), 1)
		}
		time.Sleep(time.Minute)
		r.requireSmallLog()
		r.kill()
		require.Zero(r, r.status(0, 0, 1, 1).Missed)
		r.jump(time.Hour)
		r.ok(r.expect("stuck", 1).Ack(r.ctx))
	})
}

func TestDropFinishedWaitsForAGroupThatLetsItsJobsExpire(t *testing.T) {
	bubble(t, func(r *rig) {
		r.ruleTopics(rocketstore.TopicRules{DropFinished: true})
		r.start()
		lax, err := workqueue.Open(r.store, topic, "lax", &workqueue.Options{MayExpire: true})
		r.ok(err)
		r.put(0, "a", "b")
		require.Len(r, r.drain(), 2)
		time.Sleep(time.Minute)
		jobs, err := lax.Receive(r.ctx, 2)
		r.ok(err)
		r.ok(errors.Join(jobs[0].Ack(r.ctx), jobs[1].Postpone(r.ctx, time.Hour)))
		time.Sleep(time.Minute)
		require.Equal(r, []string{"b"}, r.bodies(topic))
	})
}

func TestAFullTopicRefusesJobsUntilSomeAreFinished(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.ruleTopics(rocketstore.TopicRules{MaxBytes: 40_000})
		r.start()
		accepted := r.fillTopic(topic)
		require.InDelta(r, 43, accepted, 3)
		r.send(&message.Message{Topic: "Other"})
		r.kill()
		time.Sleep(time.Minute)
		require.Zero(r, r.fillTopic(topic))
		require.Len(r, r.drain(), accepted)
		require.InDelta(r, accepted, r.fillTopic(topic), 1)
	})
}

func TestTheLimitOfATopicCountsItsRetries(t *testing.T) {
	bubble(t, func(r *rig) {
		r.ruleTopics(rocketstore.TopicRules{MaxBytes: 40_000})
		r.start()
		accepted := r.fillTopic(topic)
		for _, after := range []time.Duration{time.Minute, 0, time.Hour} {
			for n := 0; n < accepted; {
				jobs := r.receive(accepted - n)
				require.NotEmpty(r, jobs)
				for _, job := range jobs {
					r.ok(job.Retry(r.ctx, after))
					n++
				}
			}
			time.Sleep(2 * time.Minute)
			require.Zero(r, r.fillTopic(topic))
		}
		r.jump(time.Hour)
		require.Len(r, r.drain(), accepted)
		require.Positive(r, r.fillTopic(topic))
	})
}

func TestAFullTopicDrainsAlthoughItsJobsPutFollowUps(t *testing.T) {
	for _, inBatch := range []bool{false, true} {
		bubble(t, func(r *rig) {
			r.ruleTopics(rocketstore.TopicRules{MaxBytes: 40_000})
			r.start()
			accepted := r.fillTopic(topic)
			var done atomic.Int64
			run := r.run(&workqueue.RunOptions{Workers: 4}, func(ctx context.Context, job *workqueue.Job) (err error) {
				next := &message.Message{Topic: topic, Body: []byte(strings.Repeat("n", 900))}
				switch {
				case job.Message.Body[0] == 'n':
					done.Add(1)
				case inBatch:
					b := r.store.NewBatch()
					b.Put(next)
					job.AckIn(b)
					_, err = b.Commit(ctx)
				default:
					_, err = r.store.Put(ctx, next)
				}
				require.Equal(r, 1, job.Attempt)
				return err
			})
			time.Sleep(time.Minute)
			run.stop()
			require.EqualValues(r, accepted, done.Load())
		})
	}
}
