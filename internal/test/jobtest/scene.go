package jobtest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// Scene has named jobs in every state and a repeating job, for the tests of what a copy of a store keeps. Most jobs exist twice:
// one was put plainly, and one has waited as a timer.
type Scene struct {
	// Pause is how long leases, retries, scheduled jobs and the repeating job wait.
	Pause time.Duration
	Jobs  []*Job
}

// Job is what a copy must say about a job of a [Scene].
type Job struct {
	ID          workqueue.ID
	State       workqueue.State
	Topic, Name string
	Body        string // unique
	receipt     string // of a running job
}

// The topics of a Scene, and its one group. The dead letters of Mail go to Letters.
const (
	Tasks   = "Tasks"
	Mail    = "Mail"
	Letters = "Letters"
	Group   = "crew"
)

// Queues are the work queues of a Scene in one store, by topic.
type Queues map[string]*workqueue.Queue

// Open opens the queues.
func Open(t *testing.T, store *rocketstore.Store) Queues {
	queues := Queues{}
	for topic, letters := range map[string]string{Tasks: "", Mail: Letters} {
		q, err := workqueue.Open(store, topic, Group, &workqueue.Options{DeadLetters: letters, BrokerName: "broker-a"})
		require.NoError(t, err)
		queues[topic] = q
	}
	return queues
}

// Next is the schedule of the repeating job.
func (s *Scene) Next(after time.Time) time.Time { return after.Add(s.Pause) }

const repeating = "repeating"

// Repeat is the call that a program makes at each start.
func (s *Scene) Repeat(t *testing.T, queues Queues) {
	require.NoError(t, queues[Tasks].Repeat(t.Context(), repeating, s, &message.Message{Body: []byte(repeating)}))
}

// stage fills a Scene.
type stage struct {
	*Scene
	*testing.T
	queues Queues
	timed  bool // the next jobs pass through the timer
}

// Fill adds the jobs to a store that runs on the real clock.
func (s *Scene) Fill(t *testing.T, queues Queues) {
	ctx, g := t.Context(), &stage{Scene: s, T: t, queues: queues}
	for _, g.timed = range []bool{false, true} {
		require.NoError(t, g.lease(g.put(Tasks, "finished", workqueue.Finished)).Ack(ctx))
		g.lease(g.put(Tasks, "running", workqueue.Running))
		require.NoError(t, g.lease(g.put(Tasks, "retrying", workqueue.Retrying)).Fail(ctx, errors.New("no paper"), s.Pause))
		again := g.put(Tasks, "running again", workqueue.Running)
		require.NoError(t, g.lease(again).Retry(ctx, 0))
		g.lease(again)
		require.NoError(t, g.lease(g.put(Tasks, "dead", workqueue.Dead)).Reject(ctx))
		require.NoError(t, g.lease(g.put(Mail, "letter", workqueue.Dead)).Reject(ctx))
		g.lease(g.put(Tasks, "follower: replaced", workqueue.Finished))
		g.put(Tasks, "follower", workqueue.Unread)
	}
	none, err := queues[Tasks].TryReceive(ctx, 1)
	require.NoError(t, err)
	require.Empty(t, none, "the followers wait")
	for _, g.timed = range []bool{false, true} {
		g.put(Tasks, "unread: replaced", workqueue.Finished)
		g.put(Tasks, "unread", workqueue.Unread)
	}
	g.schedule("scheduled: replaced", workqueue.Finished)
	g.schedule("scheduled", workqueue.Scheduled)
	s.Repeat(t, queues)
	run, err := queues[Tasks].Find(ctx, repeating)
	require.NoError(t, err)
	s.Jobs = append(s.Jobs, &Job{ID: run.ID, State: workqueue.Scheduled, Topic: Tasks, Name: repeating, Body: repeating})
	require.NoError(t, queues[Tasks].Cancel(ctx, g.schedule("scheduled and cancelled", workqueue.Finished).ID))
}

// add puts a job whose name is its body up to a colon.
func (g *stage) add(m *message.Message, state workqueue.State) *Job {
	name, _, _ := strings.Cut(string(m.Body), ":")
	id, err := g.queues[m.Topic].Put(g.Context(), m, &workqueue.PutOptions{Name: name, Replace: true})
	require.NoError(g, err)
	job := &Job{ID: id, State: state, Topic: m.Topic, Name: name, Body: string(m.Body)}
	g.Jobs = append(g.Jobs, job)
	return job
}

func (g *stage) schedule(body string, state workqueue.State) *Job {
	m := &message.Message{Topic: Tasks, Body: []byte(body)}
	m.SetDeliverAt(time.Now().Add(g.Pause))
	return g.add(m, state)
}

// put returns once the job is in its topic.
func (g *stage) put(topic, body string, state workqueue.State) *Job {
	m := &message.Message{Topic: topic, Body: []byte(body)}
	if g.timed {
		m.Body, m.Properties = []byte("timed "+body), message.PropertyTimerDelayMillis+"\x011\x02"
	}
	job := g.add(m, state)
	require.Equal(g, g.timed, job.ID.Offset < 0)
	g.await(func() bool {
		info, err := g.queues[topic].Get(g.Context(), job.ID)
		return err == nil && info.State == workqueue.Unread
	})
	return job
}

func (g *stage) await(done func() bool) {
	if !done() {
		require.Eventually(g, done, time.Minute, time.Millisecond)
	}
}

func (g *stage) lease(want *Job) *workqueue.Job {
	jobs, err := g.queues[want.Topic].Lease(g.Context(), 1, &workqueue.LeaseOptions{Invisible: g.Pause})
	require.NoError(g, err)
	require.Equal(g, want.ID, jobs[0].ID())
	want.receipt = jobs[0].Receipt
	return jobs[0]
}

// Require checks a copy before the Pause is over, and changes it. The caller has called [Scene.Repeat]. With lacksTimers, the copy
// need not know the jobs that have ended while they were scheduled.
func (s *Scene) Require(t *testing.T, queues Queues, lacksTimers bool) {
	ctx, g := t.Context(), &stage{Scene: s, T: t, queues: queues}
	newest, err := queues[Tasks].Put(ctx, &message.Message{}, &workqueue.PutOptions{At: time.Now().Add(s.Pause)})
	require.NoError(t, err)
	for _, job := range s.Jobs {
		require.Less(t, newest.Offset, job.ID.Offset, "no id is given out again")
		info, err := queues[job.Topic].Get(ctx, job.ID)
		if lacksTimers && job.State == workqueue.Finished && strings.HasPrefix(job.Body, "scheduled") {
			require.ErrorIs(t, err, rocketstore.ErrNotFound, job.Body)
			continue
		}
		require.NoError(t, err, job.Body)
		want := *job
		if job.Topic == Mail {
			want.Name = "" // the readers of Letters may have names of their own
		}
		require.Equal(t, want, Job{info.ID, info.State, job.Topic, info.Name, string(info.Message.Body), job.receipt})
	}
	for _, job := range s.Jobs {
		if job.Name == job.Body {
			g.requireName(job)
		}
	}
	g.requireNextRun()
	for _, job := range s.Jobs {
		g.requireEnd(job)
	}
}

// requireName checks that the last job of a name holds it, unless that job has ended.
func (g *stage) requireName(job *Job) {
	q := g.queues[job.Topic]
	info, findErr := q.Find(g.Context(), job.Name)
	id, putErr := q.Put(g.Context(), &message.Message{}, &workqueue.PutOptions{Name: job.Name})
	if job.State == workqueue.Finished || job.State == workqueue.Dead {
		require.ErrorIs(g, findErr, rocketstore.ErrNotFound, job.Body)
		require.NoError(g, putErr, job.Body)
		return
	}
	require.NoError(g, findErr, job.Body)
	require.ErrorIs(g, putErr, rocketstore.ErrDuplicate, job.Body)
	require.Equal(g, []workqueue.ID{job.ID, job.ID}, []workqueue.ID{info.ID, id}, job.Body)
}

// requireNextRun cancels the run of the repeating job. Only the saved schedule can tell the time of the next one.
func (g *stage) requireNextRun() {
	q := g.queues[Tasks]
	run, err := q.Find(g.Context(), repeating)
	require.NoError(g, err)
	require.NoError(g, q.Cancel(g.Context(), run.ID))
	var next workqueue.Info
	g.await(func() bool {
		next, err = q.Find(g.Context(), repeating)
		return err == nil
	})
	require.Equal(g, g.Next(run.Due), next.Due)
}

// requireEnd ends a job by its receipt or its id.
func (g *stage) requireEnd(job *Job) {
	q := g.queues[job.Topic]
	switch {
	case job.State == workqueue.Finished, job.Topic == Mail, job.Name == repeating:
		return
	case job.State == workqueue.Running:
		require.NoError(g, q.Ack(g.Context(), job.receipt), job.Body)
	default:
		require.NoError(g, q.Cancel(g.Context(), job.ID), job.Body)
	}
	require.ErrorIs(g, q.Cancel(g.Context(), job.ID), rocketstore.ErrNotFound, job.Body)
}
