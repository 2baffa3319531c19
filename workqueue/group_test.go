package workqueue_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

var theEnd = time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)

func (r *rig) group() rocketstore.ConsumerGroup { return r.store.ConsumerGroup(group) }

// status compares the numbers of unread, in-flight, retrying and dead messages.
func (r *rig) status(want ...int64) rocketstore.GroupStatus {
	r.Helper()
	s, err := r.group().Status(r.ctx, topic)
	r.ok(err)
	require.Equal(r, want, []int64{s.Unread, s.InFlight, s.Retrying, s.DeadLetters})
	return s
}

// moment returns a time between all earlier and all later puts.
func (r *rig) moment() time.Time {
	r.jump(time.Second)
	defer r.jump(time.Second)
	return time.UnixMilli(r.now())
}

// leaveWork brings one message into each state.
func (r *rig) leaveWork() (held *workqueue.Job) {
	r.rules.Invisible = time.Hour
	r.start("done", "dead", "copied", "waits", "held", "unread")
	jobs := r.receive(5)
	r.ok(errors.Join(jobs[0].Ack(r.ctx), jobs[1].Reject(r.ctx), jobs[2].Retry(r.ctx, 0), jobs[3].Retry(r.ctx, time.Hour)))
	return jobs[4]
}

func TestAStatusCountsEachUnfinishedMessageOnce(t *testing.T) {
	bubble(t, func(r *rig) {
		began := time.UnixMilli(r.now())
		r.leaveWork()
		for _, next := range []func(){func() {}, func() { time.Sleep(time.Second) }, r.kill, r.restart} {
			next()
			s := r.status(1, 1, 2, 1)
			require.Equal(r, began, s.Oldest)
			require.Equal(r, []rocketstore.GroupQueue{{FirstUnfinished: 2}}, s.Queues)
			lag, err := r.store.Cursor(topic, group, 0).Lag(r.ctx)
			r.ok(err)
			require.EqualValues(r, 4, lag)
		}
		r.ok(r.store.Trim(r.ctx, topic, 0, 2))
		r.jump(2 * time.Hour)
		require.ElementsMatch(r, []string{"copied", "waits", "held", "unread"}, r.drain())
		require.Zero(r, r.status(0, 0, 0, 1).Oldest)
	})
}

func TestAChangeEndsTheWorkThatItReplaysOrSkips(t *testing.T) {
	all := []string{"done", "dead", "copied", "waits", "held", "unread"}
	for name, tt := range map[string]struct {
		change func(*rig) error
		want   []string
	}{
		"start":  {func(r *rig) error { return r.group().Reset(r.ctx, topic, time.Time{}) }, all},
		"end":    {func(r *rig) error { return r.group().Reset(r.ctx, topic, theEnd) }, nil},
		"now":    {func(r *rig) error { return r.group().Reset(r.ctx, topic, r.moment()) }, nil},
		"delete": {func(r *rig) error { return r.group().Delete(r.ctx) }, all},
	} {
		for _, state := range []string{"open", "closed", "killed"} {
			t.Run(name+"/"+state, func(t *testing.T) {
				bubble(t, func(r *rig) {
					held := r.leaveWork()
					if state == "closed" {
						r.ok(r.queue.Close(r.ctx))
					}
					r.ok(tt.change(r))
					require.ErrorIs(r, held.Ack(r.ctx), workqueue.ErrExpired)
					if state == "killed" {
						r.kill()
					} else if state == "closed" || name == "delete" {
						r.openQueue(topic, group)
					}
					r.status(int64(len(tt.want)), 0, 0, 1)
					require.Equal(r, tt.want, r.drain())
					r.finished()
				})
			})
		}
	}
}

func TestARewindKeepsTheWorkBeforeItsTarget(t *testing.T) {
	bubble(t, func(r *rig) {
		held, at := r.leaveWork(), r.moment()
		r.put(0, "later")
		r.put(1, "elsewhere")
		for _, job := range r.receive(10) {
			r.ok(job.Retry(r.ctx, 0))
		}
		for range 2 {
			r.ok(r.group().Reset(r.ctx, topic, at))
			r.status(2, 1, 3, 1)
		}
		r.ok(held.Ack(r.ctx))
		r.kill()
		r.jump(2 * time.Hour)
		require.ElementsMatch(r, []string{"copied", "waits", "unread", "later", "elsewhere"}, r.drain())
		r.finished()
	})
}

func TestAResetToTheStartKeepsARetryWhoseMessageHasExpired(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("old")
		first := r.expect("old", 1)
		r.ok(first.Retry(r.ctx, time.Hour))
		r.expire()
		r.ok(r.group().Reset(r.ctx, topic, time.Time{}))
		r.jump(2 * time.Hour)
		require.Equal(r, first.StoreTime, r.expect("old", 2).StoreTime)
	})
}

func TestAResetEndsABlockedOrder(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start("bad")
		at := r.moment()
		r.put(0, "good")
		r.ok(r.expect("bad", 1).Retry(r.ctx, time.Hour))
		r.ok(r.group().Reset(r.ctx, topic, time.Time{}))
		r.moment()
		r.ok(r.expect("bad", 1).Retry(r.ctx, time.Hour))
		r.restart()
		r.status(1, 0, 1, 0)
		r.ok(r.group().Reset(r.ctx, topic, at))
		require.Equal(r, []string{"good"}, r.drain())
		r.finished()
	})
}

func TestAChangeSparesTheGroupThatSharesItsRetryTopic(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openStore()
		for _, pair := range [][2]string{{"c", "a_b"}, {"b_c", "a"}} {
			r.openQueue(pair[0], pair[1])
			r.send(&message.Message{Topic: pair[0], Body: []byte(pair[1])})
			r.ok(r.expect(pair[1], 1).Retry(r.ctx, 0))
		}
		other := r.store.ConsumerGroup("a_b")
		r.ok(errors.Join(other.Reset(r.ctx, "c", theEnd), other.Delete(r.ctx)))
		require.Equal(r, []string{"a"}, r.drain())
	})
}

func TestDeadLettersReturnOnceAndOnlyToTheirGroupAndTopic(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.openStore()
		for _, name := range []string{"Other", topic} {
			r.openQueue(name, group)
			r.send(&message.Message{Topic: name, QueueID: 3, Body: []byte("fine")})
			r.send(&message.Message{Topic: name, QueueID: 3, Body: []byte(name)})
			r.ok(r.expect("fine", 1).Ack(r.ctx))
			r.ok(r.expect(name, 1).Reject(r.ctx))
		}
		r.restart()
		for _, want := range []int64{1, 0} {
			n, err := r.group().Redrive(r.ctx, topic)
			r.ok(err)
			require.Equal(r, want, n)
			r.status(0, 0, 1, 0)
			r.kill()
		}
		job := r.expect(topic, 1)
		require.Equal(r, []int64{3, 1}, []int64{int64(job.Message.QueueID), job.Offset})
		r.ok(job.Reject(r.ctx))
		r.status(0, 0, 0, 1)
		other, err := r.group().Status(r.ctx, "Other")
		r.ok(err)
		require.EqualValues(r, 1, other.DeadLetters)
	})
}

func TestTheMarksOfChangesOutlastTheCompactionOfTheJournal(t *testing.T) {
	bubble(t, func(r *rig) {
		r.leaveWork()
		_, err := r.group().Redrive(r.ctx, topic)
		r.ok(errors.Join(err, r.group().Delete(r.ctx)))
		r.rules.Ordered = true
		r.openQueue(topic, "busy")
		job := r.expect("done", 1)
		for range 5000 {
			r.ok(job.Extend(r.ctx, time.Hour))
		}
		time.Sleep(time.Second)
		require.NotEmpty(r, (*assembly.Store)(r.store).ConsumedTopics("CID_RMQ_SYS_WORK_QUEUE"))
		r.restart()
		r.status(6, 0, 0, 0)
	})
}

func TestAPauseReachesAWaitingWorkerAndOutlastsAKill(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("retried")
		r.ok(r.expect("retried", 1).Retry(r.ctx, 50*time.Millisecond))
		time.AfterFunc(time.Millisecond, func() { r.ok(r.group().Pause(r.ctx)) })
		require.Empty(r, r.receive(1))
		r.kill()
		require.Empty(r, r.receive(1))
		require.True(r, r.status(0, 0, 1, 0).Paused)
		time.AfterFunc(time.Millisecond, func() { r.ok(r.group().Resume(r.ctx)) })
		r.expect("retried", 2)
	})
}

func TestWorkersAndCursorsShareOneRate(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start(make([]string, 600)...)
		for range 600 {
			r.send(&message.Message{Topic: "Other"})
		}
		r.ok(r.group().SetRate(r.ctx, 50))
		r.kill()
		ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
		defer cancel()
		var jobs, records atomic.Int64
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				for ctx.Err() == nil {
					got, _ := r.queue.Receive(ctx, 32)
					jobs.Add(int64(len(got)))
				}
			})
		}
		for _, err := range r.store.Cursor("Other", group, 0).Tail(ctx) {
			if err == nil {
				records.Add(1)
			}
		}
		all.Wait()
		require.InDelta(r, 500, jobs.Load()+records.Load(), 6)
		require.Greater(r, min(jobs.Load(), records.Load()), int64(50))
		for _, bad := range []float64{-1, math.NaN(), math.Inf(1)} {
			require.ErrorContains(r, r.group().SetRate(r.ctx, bad), "want a positive number")
		}
	})
}

func TestFromEndConcernsOnlyANewGroup(t *testing.T) {
	for _, old := range [][]string{nil, {"old"}} {
		bubble(t, func(r *rig) {
			r.rules.FromEnd, r.options.Retention.KeepUnconsumed = true, true
			r.openStore()
			r.put(2, old...)
			r.openQueue(topic, group)
			r.put(2, "new")
			r.put(5, "in a new queue")
			r.kill()
			require.ElementsMatch(r, []string{"new", "in a new queue"}, r.drain())
		})
	}
}

func TestAReleasedJobKeepsItsAttempt(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.rules.MaxAttempts = 1
		r.start("a")
		ended, cancel := context.WithCancel(r.ctx)
		cancel()
		for _, held := range []time.Duration{0, time.Second} {
			for _, next := range []func(){func() {}, r.restart, r.kill} {
				job := r.expect("a", 1)
				time.Sleep(held)
				r.ok(job.Release(ended))
				require.ErrorIs(r, job.Release(r.ctx), workqueue.ErrExpired)
				next()
			}
		}
		r.ok(r.expect("a", 1).Ack(r.ctx))
		r.finished()
	})
}

func TestTheLargestJobBecomesADeadLetterAndReturns(t *testing.T) {
	for _, crc := range []bool{false, true} {
		for _, level := range []int{0, 1} {
			bubble(t, func(r *rig) {
				r.options.Dialect, r.options.RecordCRC = "5.3", crc
				long, m := strings.Repeat("g", 120), &message.Message{Topic: topic, Body: make([]byte, segment)}
				m.SetDelayLevel(level)
				r.openStore()
				r.openQueue(topic, long)
				for _, err := r.store.Put(r.ctx, m); err != nil; _, err = r.store.Put(r.ctx, m) {
					m.Body = m.Body[1:]
				}
				time.Sleep(2 * time.Second)
				for range 2 {
					r.ok(r.expect(string(m.Body), 1).Reject(r.ctx))
					_, err := r.store.ConsumerGroup(long).Redrive(r.ctx, topic)
					r.ok(err)
				}
			})
		}
	}
}

func TestAForgottenGroupGetsNoOffsetFromRetention(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.ok(errors.Join(r.expect("a", 1).Retry(r.ctx, time.Hour), r.queue.Close(r.ctx)))
		r.store.ForgetConsumerOffsets(func(_, name string) bool { return name == group })
		r.expire()
		require.Empty(r, r.store.ConsumerGroups(topic))
		require.Empty(r, (*assembly.Store)(r.store).ConsumedTopics(group))
	})
}

func TestARewindOfAQuietTopicKeepsItsRetries(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour))
		at := r.moment()
		r.jump(time.Minute)
		r.ok(r.group().Reset(r.ctx, topic, at))
		r.status(0, 0, 1, 0)
		r.ok(r.group().Reset(r.ctx, topic, r.moment()))
		r.finished()
	})
}

func TestAGroupIsListedBeforeItHasAnOffset(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		require.Equal(r, []string{group}, r.store.ConsumerGroups(topic))
	})
}

func TestARedriveLeavesADeletedGroupNew(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("dead", "skipped")
		r.ok(errors.Join(r.expect("dead", 1).Reject(r.ctx), r.group().Delete(r.ctx)))
		_, err := r.group().Redrive(r.ctx, topic)
		r.ok(err)
		r.rules.FromEnd = true
		r.openQueue(topic, group)
		require.Equal(r, []string{"dead"}, r.drain())
	})
}
