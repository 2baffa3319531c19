package consensus

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestAWorkQueueForgetsWhatItKnewInAnEarlierTerm(t *testing.T) {
	longtest.Only(t)
	g, ctx := startGroup(t), t.Context()
	g.await("three jobs", func() bool { // repeating a put whose outcome is unknown could make more
		_, term := g.term()
		q, _ := term.Store().Queue("Jobs", 0)
		if q.Max < 3 {
			_ = g.putTo(term.Store(), "Jobs", 1)
		}
		return q.Max >= 3
	})
	queues := g.openWorkers()
	var stale []*workqueue.Job
	first := g.leader()
	for round, leader := range []int{first, (first + 1) % 3, first} { // each term takes all jobs, and finishes one
		if g.leader() != leader {
			g.transfer(leader)
		}
		for _, job := range stale {
			g.await("the end of the old receipts", func() bool { return errors.Is(job.Extend(ctx, time.Hour), workqueue.ErrExpired) })
		}
		g.await("a result", func() bool {
			if g.queueEnd("Results") > int64(round) {
				return true
			}
			i, term := g.term()
			if stale, _ = queues[i].Receive(ctx, 3); len(stale) > 0 {
				job, b := stale[len(stale)-1], term.Store().NewBatch()
				b.Put(&message.Message{Topic: "Results", Body: job.Message.Body})
				job.AckIn(b)
				_, _ = b.Commit(ctx) // the end of the queue shows the outcome
			}
			return false
		})
	}
	bodies := map[string][]string{}
	for _, topic := range []string{"Jobs", "Results"} {
		for r, err := range g.members[g.leader()].Store().Messages(topic, 0, 0) {
			require.NoError(t, err)
			bodies[topic] = append(bodies[topic], string(r.Body))
		}
	}
	require.ElementsMatch(t, bodies["Jobs"], bodies["Results"])
	_, err := queues[(g.leader()+1)%3].Receive(ctx, 1)
	require.ErrorIs(t, err, ErrNotLeader)
}

func TestRunFollowsTheLeader(t *testing.T) {
	g := startGroup(t, func(_ int, o *Options) { o.ElectionTimeout = 0 })
	g.put("Jobs", 1)
	ctx, stop := context.WithCancel(t.Context())
	var runs sync.WaitGroup
	defer runs.Wait()
	defer stop()
	var holder atomic.Int64 // the member whose handler has a job, from 1
	var lost, failed atomic.Bool
	for i, q := range g.openWorkers() {
		runs.Go(func() {
			err := q.Run(ctx, &workqueue.RunOptions{Grace: time.Nanosecond}, func(ctx context.Context, _ *workqueue.Job) error {
				holder.Store(int64(i) + 1)
				<-ctx.Done()
				lost.CompareAndSwap(false, errors.Is(context.Cause(ctx), workqueue.ErrExpired))
				return ctx.Err()
			})
			failed.CompareAndSwap(false, err != nil)
		})
	}
	leaderHasJob := func() bool { return holder.Load() == int64(g.leader())+1 }
	first := g.leader()
	for _, next := range []int{(first + 1) % 3, first} {
		g.await("a handler at the leader", leaderHasJob)
		lost.Store(false)
		g.transfer(next)
		g.await("the end of the old handler's context", lost.Load)
	}
	g.await("a handler at the first leader again", leaderHasJob)
	stop()
	runs.Wait()
	require.False(t, failed.Load())
}

// openWorkers opens the same work queue at each member.
func (g *group) openWorkers() (queues []*workqueue.Queue) {
	for _, m := range g.members {
		q, err := workqueue.Open(m.Store(), "Jobs", "workers", &workqueue.Options{Invisible: 2 * time.Second, MaxAttempts: 1000})
		require.NoError(g, err)
		queues = append(queues, q)
	}
	return queues
}

func TestMembersAgreeOnAWorkQueuesTablesBeforeItsFirstRetry(t *testing.T) {
	g, ctx := startGroup(t), t.Context()
	g.put("Jobs", 1)
	queues := g.openWorkers()
	var leader *Member
	g.await("a retry", func() bool { // an election may come between the two calls
		i := g.leader()
		leader = g.members[i]
		jobs, err := queues[i].Receive(ctx, 1)
		return err == nil && jobs[0].Retry(ctx, 0) == nil
	})
	require.Contains(t, string(leader.Table("config/topics.json")), `"%RETRY%workers_Jobs"`)
	require.Contains(t, string(leader.Table("config/subscriptionGroup.json")), `"workers"`)
}

func TestTheChangesOfAConsumerGroupOutlastTheirLeader(t *testing.T) {
	// The default timeout lets the first leader last on a busy machine.
	g, ctx := startGroup(t, func(_ int, o *Options) { o.ElectionTimeout = 0 }), t.Context()
	g.put("Jobs", 3)
	first := g.leader()
	store := g.members[first].Store()
	q, err := workqueue.Open(store, "Jobs", "workers", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 2)
	require.NoError(t, err)
	store.SetConsumerOffset("Jobs", "gone", 0, 1)
	workers, gone := store.ConsumerGroup("workers"), store.ConsumerGroup("gone")
	require.NoError(t, errors.Join(jobs[0].Reject(ctx), jobs[1].Retry(ctx, time.Hour), workers.Reset(ctx, "Jobs", time.Now().Add(time.Hour)),
		workers.Pause(ctx), workers.SetRate(ctx, 2.5), gone.Reset(ctx, "Jobs", time.Time{}), gone.Delete(ctx)))
	_, err = workers.Redrive(ctx, "Jobs")
	require.NoError(t, err)

	g.transfer((first + 1) % 3)
	store = g.members[g.leader()].Store()
	s, err := store.ConsumerGroup("workers").Status(ctx, "Jobs")
	require.NoError(t, err)
	require.Equal(t, rocketstore.GroupStatus{Retrying: 1, Paused: true, Rate: 2.5, Oldest: s.Oldest, Queues: s.Queues}, s)
	require.Empty(t, (*assembly.Store)(store).ConsumedTopics("gone"))
	g.await("the refusals of a follower", func() bool {
		return errors.Is(workers.Resume(ctx), ErrNotLeader) && errors.Is(workers.Delete(ctx), ErrNotLeader)
	})
}

func TestAQueueThatOpensOnAFollowerLearnsTheOrderFromItsGroup(t *testing.T) {
	g, ctx := startGroup(t, func(_ int, o *Options) { o.ElectionTimeout = 0 }), t.Context()
	g.put("Jobs", 3)
	first := g.leader()
	next := (first + 1) % 3
	forgetful, err := workqueue.Open(g.members[next].Store(), "Jobs", "workers", nil)
	require.NoError(t, err)
	_, err = workqueue.Open(g.members[first].Store(), "Jobs", "workers", &workqueue.Options{Ordered: true})
	require.NoError(t, err)

	g.transfer(next)
	var jobs []*workqueue.Job
	g.await("a job from the next leader", func() bool {
		jobs, err = forgetful.Receive(ctx, 3)
		return err == nil
	})
	require.Len(t, jobs, 1)
}
