package workqueue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// keepOne leaves the job "a1" at queue offset 1. It waits an hour for its retry, in a kept file and before all that consumers see.
// The results are moments before and after its put.
func (r *rig) keepOne() (before, after time.Time) {
	r.forces = r.rules.Ordered // its offset waits at the job, which consumers then see
	r.start()
	r.putKeyed("a0")
	r.ok(r.commit(r.resultOf(r.expect("a0", 1))))
	before = r.moment()
	r.putKeyed("a1")
	after = r.moment()
	r.ok(r.expect("a1", 1).Retry(r.ctx, time.Hour))
	time.Sleep(time.Second)
	r.expireAll()
	require.Empty(r, r.bodies(topic))
	return before, after
}

// requireKeptOne checks that the job of keepOne is all that is left.
func (r *rig) requireKeptOne() {
	r.Helper()
	require.Zero(r, r.status(0, 0, 1, 0).Missed)
	r.expireAll()
	r.kill()
	require.Empty(r, r.drain())
	r.jump(time.Hour)
	job := r.expect("a1", 2)
	require.Equal(r, workqueue.ID{Offset: 1}, job.ID())
	r.ok(job.Ack(r.ctx))
	r.finished()
}

func TestTheFirstUnfinishedOffsetIsSafeToTrimBesideAKeptJob(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		before, after := r.keepOne()
		status := r.status(0, 0, 1, 0)
		require.WithinRange(r, status.Oldest, before, after)
		require.EqualValues(r, 1, status.Queues[0].FirstUnfinished)
		r.ok(r.store.Trim(r.ctx, topic, 0, status.Queues[0].FirstUnfinished))
		r.requireKeptOne()
	})
}

func TestARewindKeepsAJobWhoseMessageItCannotReplay(t *testing.T) {
	rewinds := map[string]func(r *rig, before time.Time){
		"to the start": func(r *rig, _ time.Time) { r.ok(r.group().Reset(r.ctx, topic, time.Time{})) },
		"to a time":    func(r *rig, before time.Time) { r.ok(r.group().Reset(r.ctx, topic, before)) },
		"by the offset": func(r *rig, _ time.Time) {
			r.store.SetConsumerOffset(topic, group, 0, 0)
			time.Sleep(time.Second)
		},
		"while it is closed": func(r *rig, _ time.Time) {
			r.ok(r.queue.Close(r.ctx))
			r.store.SetConsumerOffset(topic, group, 0, 0)
			r.restart()
			time.Sleep(time.Second)
		},
	}
	for name, rewind := range rewinds {
		t.Run(name, func(t *testing.T) {
			inAllKinds(t, func(r *rig) {
				before, _ := r.keepOne()
				rewind(r, before)
				r.requireKeptOne()
			})
		})
	}
}

func TestAResetToTheEndSkipsAKeptJob(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.keepOne()
		r.ok(r.group().Reset(r.ctx, topic, time.UnixMilli(r.now()).Add(time.Hour)))
		r.status(0, 0, 0, 0)
		r.kill()
		r.finished()
	})
}

func TestAResetPastAKeptJobThatBlocksItsKeySkipsIt(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		_, after := r.keepOne()
		r.putKeyed("a2")
		r.ok(r.group().Reset(r.ctx, topic, after))
		require.Equal(r, []string{"a2"}, r.drain())
		r.finished()
	})
}

func TestAKeptJobCanBeCancelled(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.keepOne()
		r.restart()
		require.Equal(r, workqueue.ID{Offset: 1}, r.list(workqueue.Retrying)[0].ID)
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{Offset: 1}))
		r.kill()
		r.finished()
		r.expireAll()
		require.True(r, (*assembly.Store)(r.store).Kept().List().IsEmpty())
	})
}

func TestAJobThatIsOnlyInMemoryOutlivesRetentionAndAKill(t *testing.T) {
	for _, hold := range []bool{false, true} {
		inAllKinds(t, func(r *rig) {
			r.options.HoldDelayed = hold
			r.start("running")
			receipt := r.expect("running", 1).Receipt
			r.expireAll()
			r.kill()
			r.status(0, 1, 0, 0)
			job, err := r.queue.Resume(r.ctx, receipt)
			r.ok(err)
			r.ok(job.Ack(r.ctx))
			r.finished()
		})
	}
}

// The timer delivers a check point a second before its acknowledgement. Without that, the check point would stand for an open job.
func TestAnAcknowledgementStaysWhileItsCheckPointMayOutliveIt(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		job := r.expect("a", 1)
		r.ok(job.Extend(r.ctx, 1500*time.Millisecond))
		r.ok(job.Ack(r.ctx))
		r.fill()
		time.Sleep(700 * time.Millisecond)
		require.Len(r, r.bodies(reviveTopic), 1)
		r.send(&message.Message{Topic: "Filler"})
		store, live := (*assembly.Store)(r.store), service.Live{}
		_, end := r.store.Bounds()
		r.ok(store.Jobs().Name(r.ctx, service.Deletion{Before: end}, &live))
		var named []string
		for q, needs := range live.Needs {
			if q.Topic() == names.TimerTopic {
				record, err := r.store.Message(r.ctx, q.Topic(), 0, needs[0].From)
				r.ok(err)
				named = append(named, string(message.Lookup(record.Properties, message.PropertyTags)))
			}
		}
		require.Equal(r, []string{revive.TagAck}, named)
	})
}

func TestAPassEndsTheTimersOfFinishedJobsAndKeepsNone(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		job := r.expect("a", 1)
		r.ok(job.Extend(r.ctx, time.Hour))
		r.ok(job.Ack(r.ctx))
		r.expireAll()
		require.True(r, (*assembly.Store)(r.store).Kept().List().IsEmpty())
		r.kill()
		r.finished()
		require.NotContains(r, r.logged(), "level=ERROR")
	})
}

func TestABacklogThatHasWaitedForAJobStaysWithoutTheLaterMessages(t *testing.T) {
	for name, then := range map[string]func(r *rig){
		"a restart": (*rig).restart,
		"a rewind":  func(r *rig) { r.ok(r.group().Reset(r.ctx, topic, time.Time{})) },
		"a lower offset": func(r *rig) {
			r.store.SetConsumerOffset(topic, group, 0, 0)
			time.Sleep(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.rules.Ordered, r.forces = true, true
				r.start("blocks", "behind 1", "behind 2")
				blocker := r.expect("blocks", 1)
				r.expireAll()
				r.ok(blocker.Ack(r.ctx))
				r.put(0, "taken", "taken")
				r.expireAll()
				r.put(0, "new")
				then(r)
				require.Equal(r, []string{"new"}, r.bodies(topic))
				status := r.status(3, 0, 0, 0)
				require.EqualValues(r, 2, status.Missed)
				require.EqualValues(r, 1, status.Queues[0].FirstUnfinished)
				require.Len(r, r.list(workqueue.Unread), 3)

				blocker = r.expect("behind 1", 1)
				r.expireAll()
				require.Equal(r, []string{"new"}, r.bodies(topic))
				r.ok(blocker.Ack(r.ctx))
				require.Equal(r, []string{"behind 2", "new"}, r.drain())
			})
		})
	}
}

// keepLetters leaves three dead letters in a kept file, under back pressure.
func (r *rig) keepLetters() {
	r.options.Retention.RefuseWhenFull = true
	r.start("first", "second", "third")
	for _, job := range r.receive(3) {
		r.ok(job.Reject(r.ctx))
	}
	time.Sleep(time.Second)
	r.expireAll()
}

func TestConsumersOfTheDeadLettersSeeTheKeptOnes(t *testing.T) {
	bubble(t, func(r *rig) {
		r.keepLetters()
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{Offset: 0}))
		r.expireAll()
		r.kill()
		r.status(0, 0, 0, 2)
		require.Equal(r, []string{"second", "third"}, r.bodies(deadLetters))
		r.redrive()
		require.Equal(r, []string{"second", "third"}, r.drain())
	})
}

func TestRetentionLogsTheKeptDeadLettersThatReachTheirAge(t *testing.T) {
	bubble(t, func(r *rig) {
		r.keepLetters()
		require.NotContains(r, r.logged(), "retention deletes dead letters")
		r.jump(2 * time.Hour)
		_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{OlderThan: time.Hour})
		r.ok(err)
		r.status(0, 0, 0, 0)
		require.Regexp(r, "retention deletes dead letters.* letters=3", r.logged())
	})
}

func TestTheMarksAboutAKeptJobStayAfterKeptFilesAreForbidden(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.keepOne()
		r.options.Retention.NoKeptFiles = true
		r.restart()
		r.jump(time.Hour)
		r.ok(r.expect("a1", 2).Retry(r.ctx, time.Hour))
		r.ok(r.queue.Close(r.ctx))
		r.expireAll()
		r.restart()
		require.Empty(r, r.drain())
		r.jump(time.Hour)
		r.ok(r.expect("a1", 3).Ack(r.ctx))
		r.expireAll()
		require.True(r, (*assembly.Store)(r.store).Kept().List().IsEmpty())
	})
}

func TestAQueueWhoseMarksAreKeptClosesCleanly(t *testing.T) {
	bubble(t, func(r *rig) {
		r.keepOne()
		time.Sleep(time.Second)
		r.ok(r.queue.Close(r.ctx))
		src := (*assembly.Store)(r.store).Jobs().Source()
		defer src.Release()
		time.Sleep(time.Second)
		state, err := pops.ReadMarks(r.ctx, src)
		r.ok(err)
		require.Empty(r, state.Unclean)
	})
}

// Earlier releases also gave such check points to the jobs of a group that is ordered by queue.
func TestAnOrderedPopWaitsForAJobWhoseCheckPointHasAKey(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.keepOne()
		r.ok(r.store.Close(r.ctx))
		r.rules.Ordered = true
		popper := r.startRemote("a2")
		got, err := popper.Receive(r.ctx, &jobs.Request{Max: 1, Invisible: time.Minute, NoWait: true, Thorough: true}, nil)
		r.ok(err)
		require.Empty(r, got)
	})
}

// passJobs finishes jobs that fill some segments, in a topic of their own.
func (r *rig) passJobs(segments int) {
	busy, err := workqueue.Open(r.store, "Busy", "others", nil)
	r.ok(err)
	for range segments * 4 {
		r.send(&message.Message{Topic: "Busy", Body: make([]byte, segment/5)})
		got, err := busy.Receive(r.ctx, 1)
		r.ok(err)
		r.ok(got[0].Ack(r.ctx))
		time.Sleep(100 * time.Millisecond)
	}
	r.ok(busy.Close(r.ctx))
}

// requireSmallLog checks the size of the segments and the kept files.
func (r *rig) requireSmallLog() {
	r.Helper()
	start, end := r.store.Bounds()
	require.Less(r, end-start+(*assembly.Store)(r.store).Kept().List().Bytes(), int64(4*segment))
}

func TestAQuietQueueStopsNoPutUnderBackPressure(t *testing.T) {
	for name, attempt := range map[string]int{"an unread message": 1, "a retry that is due": 2} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.options.Retention = rocketstore.Retention{MaxAge: 14 * 24 * time.Hour, MaxBytes: 8 * segment, RefuseWhenFull: true}
				r.start("old")
				if attempt > 1 {
					r.ok(r.expect("old", 1).Retry(r.ctx, 10*time.Millisecond))
					time.Sleep(2 * time.Second)
				}
				r.passJobs(30)
				r.kill()
				job := r.expect("old", attempt)
				require.Equal(r, workqueue.ID{}, job.ID())
				r.ok(job.Ack(r.ctx))
				r.finished()
			})
		})
	}
}

func TestARunningJobKeepsNoTrimmedSegment(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("running")
		job := r.expect("running", 1)
		r.ok(job.Extend(r.ctx, 12*time.Hour))
		r.passJobs(20)
		r.ok(r.store.Trim(r.ctx, "Busy", 0, 20*4))
		time.Sleep(2 * time.Minute)
		r.requireSmallLog()
		r.ok(job.Ack(r.ctx))
		r.finished()
	})
}

func TestAPostponedJobAndADeadLetterKeepNoFinishedJob(t *testing.T) {
	const day = 24 * time.Hour
	bubble(t, func(r *rig) {
		r.options.Retention = rocketstore.Retention{MaxAge: 14 * day, KeepUnconsumed: true, TopicAge: func(name string) time.Duration {
			return map[string]time.Duration{topic: time.Hour}[name]
		}}
		r.start("stuck", "dead")
		r.ok(r.expect("stuck", 1).Postpone(r.ctx, 12*day))
		r.ok(r.expect("dead", 1).Reject(r.ctx))
		for range 20 * 4 {
			r.put(0, strings.Repeat("x", segment/5))
			require.Len(r, r.drain(), 1)
		}
		r.jump(2 * time.Hour)
		time.Sleep(2 * time.Minute)
		r.requireSmallLog()
		r.restart()
		r.status(0, 0, 1, 1)
		for at, body := range []string{"stuck", "dead"} {
			id := workqueue.ID{Offset: int64(at)}
			r.ok(r.queue.RetryNow(r.ctx, id))
			job := r.expect(body, 1)
			require.Equal(r, id, job.ID())
			r.ok(job.Ack(r.ctx))
		}
		r.finished()
	})
}
