package workqueue_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

var states = []workqueue.State{workqueue.Unread, workqueue.Running, workqueue.Retrying, workqueue.Dead}

func (r *rig) list(s workqueue.State) (all []workqueue.Info) {
	r.Helper()
	for info, err := range r.queue.List(r.ctx, s) {
		r.ok(err)
		all = append(all, info)
	}
	return all
}

// requireList compares the jobs of a state with texts of the form "BODY ATTEMPT ERROR", and all lists with the group's status.
func (r *rig) requireList(s workqueue.State, want ...string) []workqueue.Info {
	r.Helper()
	var got []string
	list := r.list(s)
	for _, info := range list {
		require.Equal(r, topic, info.Message.Topic)
		require.Equal(r, s == workqueue.Unread || s == workqueue.Dead, info.Due.IsZero())
		got = append(got, strings.TrimSpace(fmt.Sprintf("%s %d %s", info.Message.Body, info.Attempt, info.LastError)))
	}
	require.ElementsMatch(r, want, got, s)
	var counts []int64
	for _, s := range states {
		counts = append(counts, int64(len(r.list(s))))
	}
	r.status(counts...)
	return list
}

// leaveEachState brings jobs into each state, and returns their ids by body. Each has a key of its own.
func (r *rig) leaveEachState() map[string]workqueue.ID {
	r.start()
	ids := map[string]workqueue.ID{}
	take := func(body string) *workqueue.Job {
		r.putKeyed(body)
		job := r.expect(body, 1)
		ids[body] = job.ID()
		return job
	}
	r.ok(take("acked").Ack(r.ctx))
	r.ok(take("broke twice").Fail(r.ctx, errors.New("one"), 0))
	r.ok(r.expect("broke twice", 2).Fail(r.ctx, errors.New("two"), time.Hour))
	r.ok(take("delayed").Retry(r.ctx, time.Hour))
	take("held")
	r.ok(take("postponed").Postpone(r.ctx, time.Hour))
	time.Sleep(time.Second) // a kill now repeats nothing
	r.ok(take("comes now").Retry(r.ctx, 0))
	return ids
}

// leaveLast adds an unread message and a dead letter. Retention would delete both.
func (r *rig) leaveLast(ids map[string]workqueue.ID) {
	r.putKeyed("e")
	for _, job := range r.receive(2) {
		if string(job.Message.Body) == "e" {
			ids["dead"] = job.ID()
			r.ok(job.Reject(r.ctx))
		} else {
			defer func() { r.ok(job.Retry(r.ctx, 0)) }()
		}
	}
	ids["unread"] = workqueue.ID{QueueID: 30, Offset: r.send(&message.Message{Topic: topic, QueueID: 30, Body: []byte("unread")}).QueueOffset}
}

func TestListShowsEachJobInItsState(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		ids := r.leaveEachState()
		interrupt()
		r.leaveLast(ids)
		ids["e"] = ids["dead"]
		for _, info := range slices.Concat(
			r.requireList(workqueue.Unread, "unread 0"),
			r.requireList(workqueue.Running, "held 1"),
			r.requireList(workqueue.Retrying, "broke twice 2 two", "delayed 1", "postponed 0", "comes now 2"),
			r.requireList(workqueue.Dead, "e 1"),
		) {
			require.Equal(r, ids[string(info.Message.Body)], info.ID)
			require.Equal(r, info.ID.QueueID, info.Message.QueueID)
			require.NotContains(r, string(info.Message.Properties), "_SYS_")
		}
	})
}

// pending reads the files as the tool does. The store rests meanwhile: on a disk in memory, a read beside a write is a data race.
func (r *rig) pending() (all []string) {
	synctest.Wait()
	dir, err := read.Open(readfs.Of(r.disk))
	r.ok(err)
	for it, err := range pending.List(r.ctx, dir, pending.Query{}, func(finding.Finding) {}) {
		r.ok(err)
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s %s", it.Record.Body, it.LastError)))
	}
	return all
}

func TestListAgreesWithPending(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		ids := r.leaveEachState()
		r.leaveLast(ids)
		r.ok(r.queue.Cancel(r.ctx, ids["delayed"]))
		r.restart()
		require.ElementsMatch(r, []string{"broke twice two", "held", "postponed", "comes now", "e"}, r.pending())
		r.ok(r.queue.Cancel(r.ctx, ids["dead"]))
		require.Len(r, r.pending(), 4)
	})
}

func TestCancelEndsAJobInAnyStateForGood(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		ids := r.leaveEachState()
		interrupt()
		r.leaveLast(ids)
		require.ErrorIs(r, r.queue.Cancel(r.ctx, ids["acked"]), rocketstore.ErrNotFound)
		delete(ids, "acked")
		for body, id := range ids {
			require.NoError(r, r.queue.Cancel(r.ctx, id), body)
		}
		for _, next := range []func(){func() {}, r.kill, interrupt} {
			next()
			r.status(0, 0, 0, 0)
			for body, id := range ids {
				require.ErrorIs(r, r.queue.Cancel(r.ctx, id), rocketstore.ErrNotFound, body)
				require.ErrorIs(r, r.queue.RetryNow(r.ctx, id), rocketstore.ErrNotFound, body)
			}
		}
		r.redrive()
		r.finished()
	})
}

func TestAnUnknownJobIsNotFound(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b")
		r.ok(r.store.Trim(r.ctx, topic, 0, 1))
		for _, id := range []workqueue.ID{{0, 0}, {0, 2}, {0, -1}, {1, 0}, {-1, 0}, {math.MinInt32, math.MaxInt64}} {
			require.ErrorIs(r, r.queue.Cancel(r.ctx, id), rocketstore.ErrNotFound, id)
		}
		r.ok(r.queue.Close(r.ctx))
		require.ErrorIs(r, r.queue.Cancel(r.ctx, workqueue.ID{Offset: 1}), rocketstore.ErrClosed)
	})
}

func TestRetryNowEndsAWaitOrRedrivesOneLetter(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		ids := r.leaveEachState()
		interrupt()
		r.leaveLast(ids)
		require.ErrorIs(r, r.queue.RetryNow(r.ctx, ids["held"]), workqueue.ErrNotWaiting)
		require.ErrorContains(r, r.queue.RetryNow(r.ctx, ids["unread"]), "is unread")
		for _, body := range []string{"broke twice", "postponed", "comes now", "dead", "dead"} {
			r.ok(r.queue.RetryNow(r.ctx, ids[body]))
		}
		r.kill()
		r.redrive()
		got := map[string]int{}
		for jobs := r.receive(32); len(jobs) > 0; jobs = r.receive(32) { // the timers bring theirs in the background
			for _, job := range jobs {
				got[string(job.Message.Body)+job.LastError] += job.Attempt
			}
		}
		require.Equal(r, map[string]int{"broke twicetwo": 3, "postponed": 1, "comes now": 3, "e": 1, "unread": 1}, got)
	})
}

func TestSingleLettersAndARedriveOfAllAgree(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b", "c", "d")
		for _, job := range r.receive(4) {
			r.ok(job.Reject(r.ctx))
		}
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{Offset: 1}))
		r.ok(r.queue.RetryNow(r.ctx, workqueue.ID{Offset: 2}))
		r.ok(r.expect("c", 1).Reject(r.ctx))
		r.put(0, "churn")
		for range 5000 { // the journal of marks is written again
			r.ok(r.expect("churn", 1).Release(r.ctx))
		}
		time.Sleep(time.Second)
		r.ok(r.store.DeleteTopic(r.ctx, topic))
		r.kill()
		r.requireList(workqueue.Dead, "a 1", "c 1", "d 1")
		r.redrive()
		require.Equal(r, []string{"a", "d", "c"}, r.drain())
	})
}

func TestARewoundJobWaitsForTheWorkerOfItsCancelledAttempt(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a1", "a2")
		job := r.expect("a1", 1)
		r.ok(r.queue.Cancel(r.ctx, job.ID()))
		r.ok(r.group().Reset(r.ctx, topic, time.Time{}))
		require.Empty(r, r.receive(1))
		require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired)
		require.Equal(r, []string{"a1", "a2"}, r.drain())
	})
}

func TestTheKeyOfACancelledJobIsFreeWhenItsWorkerAnswersOrItsTimeEnds(t *testing.T) {
	for name, end := range map[string]func(*rig, *workqueue.Job){
		"Ack":   func(r *rig, job *workqueue.Job) { require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired) },
		"Retry": func(r *rig, job *workqueue.Job) { require.ErrorContains(r, job.Retry(r.ctx, 0), "was cancelled") },
		"AckIn": func(r *rig, job *workqueue.Job) { require.ErrorIs(r, r.commit(r.resultOf(job)), workqueue.ErrExpired) },
		"time":  func(r *rig, _ *workqueue.Job) { r.jump(time.Hour) },
		"close": func(r *rig, _ *workqueue.Job) { interruptions["reopening"](r) },
	} {
		t.Run(name, func(t *testing.T) {
			inBothKinds(t, func(r *rig) {
				r.start()
				r.putKeyed("a1", "a2")
				job := r.expect("a1", 1)
				r.ok(r.queue.Cancel(r.ctx, job.ID()))
				require.ErrorIs(r, job.Extend(r.ctx, 24*time.Hour), workqueue.ErrExpired)
				require.Empty(r, r.receive(1))
				time.Sleep(time.Minute)
				r.expireAll()
				require.Empty(r, r.receive(1))
				r.status(1, 0, 0, 0)
				end(r, job)
				require.Equal(r, []string{"a2"}, r.drain())
				r.finished()
			})
		})
	}
}

func TestTheKeyOfACancelledJobWaitsForItsHandler(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a", "ab")
		x := r.run(&workqueue.RunOptions{Workers: 2}, func(context.Context, *workqueue.Job) error {
			time.Sleep(time.Minute)
			return nil
		})
		r.ok(r.queue.Cancel(r.ctx, x.after(time.Second)[0].ID()))
		require.Equal(r, []string{"a1"}, x.attempts(58*time.Second))
		require.Equal(r, []string{"a1", "ab1"}, x.attempts(2*time.Second))
		x.stop()
	})
}

func TestCancellingWithinAKeyKeepsItsOrder(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a0", "a1", "a2", "a3")
		r.ok(r.expect("a0", 1).Retry(r.ctx, time.Hour))
		require.Empty(r, r.receive(1))
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{Offset: 2}))
		r.requireList(workqueue.Unread, "a1 0", "a3 0")
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{Offset: 0}))
		require.Equal(r, []string{"a1", "a3"}, r.drain())
	})
}

func TestCancelEndsAJobThatARewindHasMadeBothDeadAndUnread(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.start("a")
		r.ok(r.expect("a", 1).Reject(r.ctx))
		r.ok(r.group().Reset(r.ctx, topic, time.Time{}))
		r.status(1, 0, 0, 1)
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{}))
		r.kill()
		r.status(0, 0, 0, 0)
	})
}

func TestOnlyARewindBringsACancelledMessageBack(t *testing.T) {
	for name, c := range map[string]struct {
		move func(r *rig, middle time.Time)
		want []string
	}{
		"a skip":    {func(r *rig, middle time.Time) { r.ok(r.group().Reset(r.ctx, topic, middle)) }, []string{"c"}},
		"an offset": {func(r *rig, _ time.Time) { r.store.SetConsumerOffset(topic, group, 0, 2) }, []string{"c"}},
		"a rewind":  {func(r *rig, _ time.Time) { r.ok(r.group().Reset(r.ctx, topic, time.Time{})) }, []string{"a", "b", "c", "d"}},
	} {
		for _, interrupt := range []string{"nothing", "a kill"} {
			t.Run(name+" and "+interrupt, func(t *testing.T) {
				bubble(t, func(r *rig) {
					r.start("a", "b")
					r.ok(r.expect("a", 1).Ack(r.ctx))
					middle := r.moment()
					r.put(0, "c", "d")
					r.ok(r.queue.Cancel(r.ctx, workqueue.ID{Offset: 3}))
					interruptions[interrupt](r)
					c.move(r, middle)
					interruptions[interrupt](r)
					require.Equal(r, c.want, r.drain())
				})
			})
		}
	}
}

func TestAHandlerMayCancelItsOwnJob(t *testing.T) {
	inAllKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a")
		result := make(chan error, 1)
		x := r.run(nil, func(ctx context.Context, job *workqueue.Job) error {
			result <- r.queue.Cancel(ctx, job.ID())
			return nil
		})
		r.ok(<-result)
		x.stop()
		r.finished()
	})
}

func TestACopyWithoutAnOriginalKeepsAnIDOfItsOwn(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		r.rules.Ordered = false // they would share a queue
		r.start()
		for _, body := range []string{"a", "b"} {
			r.send(&message.Message{Topic: retryTopic, Body: []byte(body), ReconsumeTimes: 1, Properties: "1ST_POP_TIME\x011\x02"})
		}
		list := r.requireList(workqueue.Retrying, "a 1", "b 1")
		require.NotEqual(r, list[0].ID, list[1].ID)
		r.ok(r.queue.Cancel(r.ctx, list[1].ID))
		r.ok(r.expect("a", 2).Retry(r.ctx, 0))
		id := list[0].ID
		interrupt()
		if r.rules.OrderByKey && strings.Contains(r.Name(), "export") { // no later copy repeats its physical offset, which an import changes
			id = r.requireList(workqueue.Retrying, "a 2")[0].ID
		}
		job := r.expect("a", 3)
		require.Equal(r, id, job.ID())
		r.ok(job.Reject(r.ctx))
		r.ok(r.queue.RetryNow(r.ctx, job.ID()))
		require.Equal(r, id, r.expect("a", 1).ID())
	})
}

func TestTheRetriesOfPullConsumersAreJobsToo(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		for _, body := range []string{"a", "b"} {
			m := &message.Message{Topic: "%RETRY%" + group, Body: []byte(body), ReconsumeTimes: 1}
			m.Properties = message.PropertyDelay + "\x0114\x02" + message.PropertyRetryTopic + "\x01" + topic + "\x02"
			r.send(m)
		}
		list := r.requireList(workqueue.Retrying, "a 1", "b 1")
		require.Equal(r, time.UnixMilli(r.now()).Add(10*time.Minute), list[0].Due)
		r.ok(r.queue.Cancel(r.ctx, list[0].ID))
		r.ok(r.queue.RetryNow(r.ctx, list[1].ID))
		r.ok(r.expect("b", 2).Ack(r.ctx))
		time.Sleep(time.Hour)
		r.finished()
	})
}

func TestAListHoldsNothingUpAndGoesOnAfterDamage(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b", "c", "d")
		damaged := r.records(func(c *commitlog.Record) bool { return string(c.Body) == "b" })
		r.ok(r.store.Close(r.ctx))
		harms["unit"](r, &damaged[0])
		r.start()
		var got []string
		for info, err := range r.queue.List(r.ctx, workqueue.Unread) {
			if err != nil {
				require.ErrorIs(r, err, rocketstore.ErrCorrupt)
				got = append(got, "damage")
				continue
			}
			got = append(got, string(info.Message.Body))
			if info.ID.Offset == 0 {
				r.ok(r.expect("a", 1).Ack(r.ctx))
				continue
			}
			r.ok(r.queue.Cancel(r.ctx, info.ID))
			break
		}
		require.Equal(r, []string{"a", "damage", "c"}, got)
		for _, err := range r.queue.List(r.ctx, 4) {
			require.ErrorContains(r, err, "unknown State(4)")
		}
	})
}

func FuzzParseID(f *testing.F) {
	for _, seed := range []string{"0:17", "-1:4096", "", "1", "1:", "4294967296:0", "1:2:3"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, err := workqueue.ParseID(text)
		if err != nil {
			require.ErrorContains(t, err, "want QUEUE:OFFSET")
			return
		}
		again, err := workqueue.ParseID(id.String())
		require.NoError(t, err)
		require.Equal(t, id, again)
	})
}
