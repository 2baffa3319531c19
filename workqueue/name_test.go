package workqueue_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func (r *rig) in(d time.Duration) time.Time { return time.UnixMilli(r.now()).Add(d) }

func bodyOf(text string) *message.Message { return &message.Message{Body: []byte(text)} }

func (r *rig) putJob(body string, o workqueue.PutOptions) workqueue.ID {
	r.Helper()
	id, err := r.queue.Put(r.ctx, bodyOf(body), &o)
	r.ok(err)
	return id
}

func (r *rig) requireState(id workqueue.ID, want workqueue.State) workqueue.Info {
	r.Helper()
	info, err := r.queue.Get(r.ctx, id)
	r.ok(err)
	require.Equal(r, id, info.ID)
	require.Equal(r, want.String(), info.State.String())
	return info
}

// requireHolder checks that a job has a name, for both a search and a put.
func (r *rig) requireHolder(name string, id workqueue.ID, state workqueue.State) {
	r.Helper()
	r.requireState(id, state)
	info, err := r.queue.Find(r.ctx, name)
	r.ok(err)
	require.Equal(r, []any{id, name, state}, []any{info.ID, info.Name, info.State})
	other, err := r.queue.Put(r.ctx, bodyOf("refused"), &workqueue.PutOptions{Name: name})
	require.ErrorIs(r, err, rocketstore.ErrDuplicate)
	require.Equal(r, id, other)
}

func (r *rig) requireFree(name string) {
	r.Helper()
	_, err := r.queue.Find(r.ctx, name)
	require.ErrorIs(r, err, rocketstore.ErrNotFound)
}

// pass moves the clock, and lets the timers and the ticks notice that.
func (r *rig) pass(d time.Duration) {
	r.jump(d)
	time.Sleep(2 * time.Second)
}

// inAllOrders runs a test for each order. The rig is started.
func inAllOrders(t *testing.T, test func(r *rig)) {
	for name, rules := range map[string]workqueue.Options{"unordered": {}, "by queue": {Ordered: true}, "by key": {OrderByKey: true}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.rules = rules
				r.rules.Invisible, r.rules.MaxAttempts = time.Hour, 2
				r.start()
				test(r)
			})
		})
	}
}

func TestIDAndNameHoldThroughALife(t *testing.T) {
	events := map[string]func(*rig){
		"nothing": func(*rig) {}, "restart": (*rig).restart, "retention": func(r *rig) { r.expire() },
		"kill": func(r *rig) { r.pass(0); r.kill() },
	}
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			inAllOrders(t, func(r *rig) {
				id := r.putJob("a", workqueue.PutOptions{Name: "remind 17", At: r.in(time.Hour)})
				step := func(state workqueue.State) {
					r.Helper()
					r.requireHolder("remind 17", id, state)
					event(r)
					r.requireHolder("remind 17", id, state)
				}
				step(workqueue.Scheduled)
				r.pass(time.Hour)
				step(workqueue.Unread)
				job := r.expect("a", 1)
				require.Equal(r, []any{id, "remind 17"}, []any{job.ID(), job.Name})
				require.NotContains(r, job.Message.Properties, "_SYS_")
				step(workqueue.Running)
				job, err := r.queue.Resume(r.ctx, job.Receipt)
				r.ok(err)
				r.ok(job.Fail(r.ctx, errors.New("no milk"), time.Minute))
				step(workqueue.Retrying)
				r.pass(time.Minute)
				step(workqueue.Retrying)
				job = r.expect("a", 2)
				require.Equal(r, []any{id, "remind 17"}, []any{job.ID(), job.Name})
				r.ok(job.Retry(r.ctx, 0))
				event(r)
				require.Equal(r, "no milk", r.requireState(id, workqueue.Dead).LastError)
				r.requireFree("remind 17")

				r.ok(r.queue.RetryNow(r.ctx, id))
				step(workqueue.Retrying)
				r.ok(r.queue.Cancel(r.ctx, id))
				r.requireFree("remind 17")
				r.finished()
			})
		})
	}
}

func TestResultOfAWaitingPutNamesNoOtherJob(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("other")
		timed, delayed := &message.Message{Topic: topic, Body: []byte("timed")}, &message.Message{Topic: topic, Body: []byte("delayed")}
		timed.SetDeliverAt(r.in(time.Hour))
		delayed.Properties = "DELAY\x013\x02"
		b := r.store.NewBatch()
		b.Put(timed)
		b.Put(delayed)
		results, err := b.Commit(r.ctx)
		r.ok(err)
		results = append(results, r.send(timed), r.send(delayed))
		for i, result := range results {
			err := r.queue.Cancel(r.ctx, workqueue.ID{Offset: result.QueueOffset})
			require.Equal(r, i%2 == 1, errors.Is(err, rocketstore.ErrNotFound), "%d: %v", i, err)
		}
		id, err := r.queue.Put(r.ctx, delayed, nil)
		r.ok(err)
		require.Equal(r, r.in(10*time.Second), r.requireState(id, workqueue.Scheduled).Due)
		r.ok(r.queue.Cancel(r.ctx, id))
		r.requireState(id, workqueue.Finished)
		r.pass(2 * time.Hour)
		require.Equal(r, []string{"other", "delayed", "delayed"}, r.bodies(topic))
	})
}

func TestForwardedJobIsANewJob(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		id := r.putJob("a", workqueue.PutOptions{Name: "n", At: r.in(time.Hour)})
		r.pass(time.Hour)
		var m *message.Message
		for record, err := range r.store.Messages(topic, 0, 0) {
			r.ok(err)
			m = record.Message()
		}
		r.send(m)
		b := r.store.NewBatch()
		b.Put(m)
		r.ok(r.commit(b))
		_, err := r.store.PutBatch(r.ctx, []*message.Message{m})
		r.ok(err)
		jobs := r.receive(4)
		require.Len(r, jobs, 4)
		require.Equal(r, id, jobs[0].ID())
		for i, job := range jobs[1:] {
			require.Equal(r, []any{workqueue.ID{Offset: int64(i + 1)}, ""}, []any{job.ID(), job.Name})
		}
		r.ok(r.queue.Cancel(r.ctx, workqueue.ID{})) // its place names the timed job too
		r.requireState(id, workqueue.Finished)
	})
}

func TestGetKnowsAFinishedJobWhileItsMessageIsKept(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		var ids []workqueue.ID
		for i := range 1500 {
			ids = append(ids, r.putJob(strconv.Itoa(i), workqueue.PutOptions{At: r.in(time.Hour)}))
		}
		r.expire()
		r.pass(time.Hour)
		ids = append(ids, r.putJob("1500", workqueue.PutOptions{}))
		require.Len(r, r.drain(), len(ids))
		r.restart()
		_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{OlderThan: 30 * time.Minute})
		r.ok(err)
		timers, _ := r.store.Queue("rmq_sys_wheel_timer", 0)
		require.Equal(r, timers.Max, timers.Min)
		for _, i := range []int{1499, 0, 1023, 1024, 1500} {
			require.Equal(r, strconv.Itoa(i), string(r.requireState(ids[i], workqueue.Finished).Message.Body))
		}
		unknown := []workqueue.ID{{Offset: 1501}, {Offset: -1}, {Offset: -9999}, {QueueID: 1, Offset: ids[0].Offset}, {QueueID: -1}, {QueueID: -5, Offset: -5}}
		r.expire()
		for _, id := range append(unknown, ids[0], ids[1500]) {
			_, err := r.queue.Get(r.ctx, id)
			require.ErrorIs(r, err, rocketstore.ErrNotFound, "%v", id)
		}
	})
}

func TestReplaceTakesThePlaceOfAWaitingJob(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		replace := func(old workqueue.ID, body string, at time.Time, state workqueue.State) workqueue.ID {
			r.Helper()
			id := r.putJob(body, workqueue.PutOptions{Name: "n", At: at, Replace: true})
			for range 2 {
				r.requireState(old, workqueue.Finished)
				r.requireHolder("n", id, state)
				r.kill()
			}
			return id
		}
		id := r.putJob("scheduled", workqueue.PutOptions{Name: "n", At: r.in(time.Hour), Replace: true})
		id = replace(id, "moved", r.in(2*time.Hour), workqueue.Scheduled)
		id = replace(id, "unread", time.Time{}, workqueue.Unread)
		id = replace(id, "retrying", time.Time{}, workqueue.Unread)
		r.ok(r.expect("retrying", 1).Retry(r.ctx, time.Minute))
		replace(id, "last", r.in(time.Hour), workqueue.Scheduled)
		r.pass(3 * time.Hour)
		require.Equal(r, []string{"last"}, r.drain())
		require.Equal(r, []string{"unread", "retrying", "last"}, r.bodies(topic))
		r.finished()
	})
}

func TestNewJobFollowsARunningOne(t *testing.T) {
	ends := map[string]func(*rig, *workqueue.Job){
		"ack":      func(r *rig, j *workqueue.Job) { r.ok(j.Ack(r.ctx)) },
		"receipt":  func(r *rig, j *workqueue.Job) { r.ok(r.queue.Ack(r.ctx, j.Receipt)) },
		"batch":    func(r *rig, j *workqueue.Job) { r.ok(r.commit(r.resultOf(j))) },
		"fail":     func(r *rig, j *workqueue.Job) { r.ok(j.Retry(r.ctx, time.Minute)) },
		"fail now": func(r *rig, j *workqueue.Job) { r.ok(j.Retry(r.ctx, 0)) },
		"postpone": func(r *rig, j *workqueue.Job) { r.ok(j.Postpone(r.ctx, time.Minute)) },
		"release":  func(r *rig, j *workqueue.Job) { r.ok(j.Release(r.ctx)) },
		"cancel":   func(r *rig, j *workqueue.Job) { r.ok(r.queue.Cancel(r.ctx, j.ID())); _ = j.Ack(r.ctx) },
		"time":     func(r *rig, _ *workqueue.Job) { r.pass(3 * time.Hour) },
		"restart":  func(r *rig, _ *workqueue.Job) { r.restart() },
		"kill":     func(r *rig, _ *workqueue.Job) { r.kill() },
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			inAllOrders(t, func(r *rig) {
				old := r.putJob("old", workqueue.PutOptions{Name: "n"})
				job := r.expect("old", 1)
				r.putJob("skipped", workqueue.PutOptions{Name: "n", Replace: true})
				require.Empty(r, r.receive(1))
				id := r.putJob("new", workqueue.PutOptions{Name: "n", Replace: true})
				r.ok(job.Extend(r.ctx, 2*time.Hour))
				for range 3 {
					require.Empty(r, r.receive(1))
					r.pass(0)
				}
				r.requireState(old, workqueue.Running)
				r.requireHolder("n", id, workqueue.Unread)
				require.Empty(r, r.bodies(retryTopic))

				end(r, job)
				r.requireState(old, workqueue.Finished)
				jobs := r.receive(2)
				require.Len(r, jobs, 1)
				require.Equal(r, id, jobs[0].ID())
				r.ok(jobs[0].Ack(r.ctx))
				r.finished()
				require.Empty(r, r.bodies(deadLetters))
			})
		})
	}
}

func TestFollowerIsStillUnreadAfterARestart(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		r.putJob("old", workqueue.PutOptions{Name: "n"})
		r.expect("old", 1)
		id := r.putJob("new", workqueue.PutOptions{Name: "n", Replace: true})
		require.Empty(r, r.receive(1))
		r.pass(10 * time.Second)
		r.restart()
		r.pass(time.Minute)
		r.requireHolder("n", id, workqueue.Unread)
		r.expect("new", 1)
	})
}

func TestFollowerHoldsBackOnlyItsKey(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		put := func(body, key, name string) workqueue.ID {
			m := bodyOf(body)
			r.ok(m.SetOrderKey(key))
			id, err := r.queue.Put(r.ctx, m, &workqueue.PutOptions{Name: name, Replace: name != ""})
			r.ok(err)
			return id
		}
		old := put("old", "a", "n")
		job := r.expect("old", 1)
		follower := put("new", "b", "n")
		put("behind", "b", "")
		put("free", "c", "")
		require.Equal(r, []string{"free"}, r.drain())
		r.ok(r.queue.Cancel(r.ctx, follower))
		require.Equal(r, []string{"behind"}, r.drain())
		r.requireHolder("n", old, workqueue.Running)
		r.ok(job.Ack(r.ctx))
		r.requireFree("n")
	})
}

func TestCrashDoesNotBringBackTheEarlierJobOfAName(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		r.putJob("first", workqueue.PutOptions{Name: "n"})
		r.ok(r.expect("first", 1).Ack(r.ctx))
		r.putJob("second", workqueue.PutOptions{Name: "n"})
		r.kill()
		require.Equal(r, []string{"second"}, r.drain())
	})
}

// The job is no timer any more, and its message waits for the disk. No search has seen it as a timer.
func TestNameStaysTakenWhileItsTimedJobArrives(t *testing.T) {
	bubble(t, func(r *rig) {
		_, syncs := r.onFragileDisk()
		r.startAndRest()
		r.putJob("earlier timer", workqueue.PutOptions{At: r.in(time.Hour)})
		id := r.putJob("a", workqueue.PutOptions{Name: "n", At: r.in(10 * time.Millisecond)})
		synctest.Wait()
		syncs.Shut()
		time.AfterFunc(30*time.Millisecond, syncs.Open)
		time.Sleep(20 * time.Millisecond)
		holder, err := r.queue.Put(r.ctx, bodyOf("b"), &workqueue.PutOptions{Name: "n"})
		require.ErrorIs(r, err, rocketstore.ErrDuplicate)
		require.Equal(r, id, holder)
	})
}

func TestRedriveLeavesATakenName(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		var dead []workqueue.ID
		for _, name := range []string{"taken", "free", "free", "scheduled"} {
			dead = append(dead, r.putJob(name, workqueue.PutOptions{Name: name}))
			r.ok(r.expect(name, 1).Reject(r.ctx))
		}
		holder := r.putJob("new", workqueue.PutOptions{Name: "taken"})
		r.putJob("later", workqueue.PutOptions{Name: "scheduled", At: r.in(time.Hour)})
		r.ok(r.queue.Close(r.ctx))
		_, err := r.store.ConsumerGroup(group).Redrive(r.ctx, topic)
		r.ok(err)
		r.openQueue(topic, group)
		got := map[workqueue.ID]string{}
		for _, job := range r.receive(9) {
			got[job.ID()] = job.Name
		}
		require.Equal(r, map[workqueue.ID]string{dead[0]: "", dead[1]: "free", dead[2]: "", dead[3]: "", holder: "taken"}, got)
	})
}

func TestNamesInABatch(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		holder := r.putJob("held", workqueue.PutOptions{Name: "a"})
		r.putJob("scheduled", workqueue.PutOptions{Name: "b", At: r.in(time.Hour)})
		fill := func(b *rocketstore.Batch) (ids []*workqueue.ID) {
			b.SetValue("v", []byte("set"))
			for _, o := range []workqueue.PutOptions{{}, {Name: "b", Replace: true, At: r.in(time.Minute)}, {Name: "a"}} {
				ids = append(ids, r.queue.PutIn(b, bodyOf("new "+o.Name), &o))
			}
			return ids
		}
		b := r.store.NewBatch()
		ids := fill(b)
		require.ErrorIs(r, r.commit(b), rocketstore.ErrDuplicate)
		require.Equal(r, holder, *ids[2])
		_, isSet, _ := r.store.Value(r.ctx, "v")
		require.False(r, isSet)

		b = r.resultOf(r.expect("held", 1)) // frees the name
		ids = fill(b)
		r.ok(r.commit(b))
		r.requireState(*ids[0], workqueue.Unread)
		r.requireHolder("b", *ids[1], workqueue.Scheduled)
		r.requireHolder("a", *ids[2], workqueue.Unread)

		b = r.store.NewBatch()
		r.queue.PutIn(b, bodyOf(""), &workqueue.PutOptions{Name: "twice"})
		r.queue.PutIn(b, bodyOf(""), &workqueue.PutOptions{Name: "twice", Replace: true})
		require.ErrorIs(r, r.commit(b), rocketstore.ErrDuplicate)
		r.pass(2 * time.Hour)
		require.Equal(r, []string{"new ", "new a", "new b"}, r.drain())
	})
}

func TestNamesBelongToTheirGroup(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		r.putJob("replaced", workqueue.PutOptions{Name: "n"})
		r.putJob("of kitchen", workqueue.PutOptions{Name: "n", Replace: true})
		r.openQueue(topic, "bar")
		r.requireFree("n")
		r.putJob("of bar", workqueue.PutOptions{Name: "n"})
		var got []string
		for _, job := range r.receive(9) {
			got = append(got, string(job.Message.Body)+"/"+job.Name)
		}
		require.Equal(r, []string{"replaced/", "of kitchen/", "of bar/n"}, got)
	})
}

func TestDeletedTopicFreesItsNames(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		options := []workqueue.PutOptions{{Name: "running"}, {Name: "unread"}, {Name: "scheduled", At: r.in(time.Hour)}}
		for _, o := range options {
			r.putJob(o.Name, o)
		}
		r.expect("running", 1)
		r.putJob("follower", workqueue.PutOptions{Name: "running", Replace: true})
		r.ok(r.store.DeleteTopic(r.ctx, topic))
		for _, o := range options {
			r.requireFree(o.Name)
			r.putJob(o.Name, o)
		}
		r.pass(time.Hour)
		require.Equal(r, []string{"running", "unread", "scheduled"}, r.drain())
	})
}

func TestPutRefusesBadInput(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("other")
		for want, put := range map[string]struct {
			m *message.Message
			o workqueue.PutOptions
		}{
			"is nil":             {},
			`the topic "Other"`:  {m: &message.Message{Topic: "Other"}},
			"a transaction":      {m: &message.Message{SysFlag: message.FlagPrepared}},
			"needs a Name":       {bodyOf(""), workqueue.PutOptions{Replace: true}},
			"has 513 bytes":      {bodyOf(""), workqueue.PutOptions{Name: strings.Repeat("n", 513)}},
			"control characters": {bodyOf(""), workqueue.PutOptions{Name: "a\x01b"}},
			"ten years":          {bodyOf(""), workqueue.PutOptions{Name: "n", At: r.in(11 * 366 * 24 * time.Hour)}},
		} {
			id, err := r.queue.Put(r.ctx, put.m, &put.o)
			require.ErrorContains(r, err, want)
			require.ErrorIs(r, r.queue.Cancel(r.ctx, id), rocketstore.ErrNotFound)
		}
		r.ok(r.queue.Close(r.ctx))
		_, err := r.queue.Put(r.ctx, bodyOf(""), nil)
		require.ErrorIs(r, err, rocketstore.ErrClosed)
	})
}

// Producers put, replace and cancel a few names on a real disk, while workers fail and timers arrive.
func TestNameNeverRunsTwiceAtOnce(t *testing.T) {
	const names, putsEach = 4, 150
	store, err := rocketstore.Open(t.TempDir(), &rocketstore.Options{SegmentSize: 1 << 20, NoIndex: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	q, err := workqueue.Open(store, topic, group, &workqueue.Options{MaxAttempts: 1000})
	require.NoError(t, err)
	var running [names]atomic.Int32
	var overlaps, runs atomic.Int32
	stop := runInBackground(t, q, func(job *workqueue.Job) error {
		n, _ := strconv.Atoi(job.Name)
		if running[n].Add(1) > 1 {
			overlaps.Add(1)
		}
		defer running[n].Add(-1)
		time.Sleep(time.Millisecond)
		if runs.Add(1)%3 == 0 {
			return errors.New("again")
		}
		return nil
	})
	var producers sync.WaitGroup
	errs := make([]error, 8)
	for p := range errs {
		producers.Go(func() {
			for i := 0; i < putsEach && errs[p] == nil; i++ {
				o := workqueue.PutOptions{Name: strconv.Itoa((i + p) % names), Replace: i%3 > 0, At: time.Now().Add(time.Duration(i%5-2) * time.Millisecond)}
				if _, err := q.Put(t.Context(), bodyOf(""), &o); o.Replace || !errors.Is(err, rocketstore.ErrDuplicate) {
					errs[p] = err
				}
			}
		})
	}
	producers.Wait()
	stop()
	require.NoError(t, errors.Join(errs...))
	require.Zero(t, overlaps.Load())
	require.Positive(t, runs.Load())
	waiting := map[string]map[workqueue.ID]bool{}
	for _, state := range []workqueue.State{workqueue.Scheduled, workqueue.Unread, workqueue.Retrying} {
		for info, err := range q.List(t.Context(), state) {
			require.NoError(t, err)
			if waiting[info.Name] == nil {
				waiting[info.Name] = map[workqueue.ID]bool{}
			}
			waiting[info.Name][info.ID] = true // a job that arrives meanwhile is in two lists
			require.Len(t, waiting[info.Name], 1)
		}
	}
}

func runInBackground(t *testing.T, q *workqueue.Queue, handler func(*workqueue.Job) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		o := &workqueue.RunOptions{Workers: 4, Backoff: func(attempt int) time.Duration { return time.Duration(attempt%2) * time.Millisecond }}
		done <- q.Run(ctx, o, func(_ context.Context, job *workqueue.Job) error { return handler(job) })
	}()
	return func() {
		cancel()
		require.NoError(t, <-done)
	}
}
