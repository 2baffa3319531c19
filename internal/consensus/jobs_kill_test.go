package consensus

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ordertest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// workOnce settles the jobs that come within a moment. It ignores errors, because the job then comes again or is finished.
func workOnce(ctx context.Context, s *rocketstore.Store, q *workqueue.Queue) {
	moment, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	jobs, _ := q.Receive(moment, 6)
	for _, job := range jobs {
		switch kind, first := job.Message.Flag, job.Attempt == 1; {
		case kind == 0:
			_ = job.Reject(ctx)
		case kind == 1 && first:
			_ = job.Retry(ctx, time.Minute)
		case kind == 2 && first:
			_ = job.Extend(ctx, time.Minute)
		case kind == 3 && first: // its worker hangs
		default:
			b := s.NewBatch()
			b.Put(&message.Message{Topic: "Results", Body: job.Message.Body})
			job.AckIn(b)
			_, _ = b.Commit(ctx)
		}
	}
}

func TestEachJobEndsOnceWhileLeadersDie(t *testing.T) {
	t.Parallel()
	const total, deadLetters = 36, "%DLQ%workers"
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			if ordered {
				longtest.Only(t)
			}
			g := newTimedGroup(t).startAll()
			for i := range total {
				g.store(&message.Message{Topic: "Jobs", Flag: int32(i % 6), Body: []byte(strconv.Itoa(i))})
			}
			queues := map[*rocketstore.Store]*workqueue.Queue{}
			workUntil := func(ended int64) {
				g.await("finished jobs", func() bool {
					_, term := g.term()
					s := term.Store()
					g.now.Add(hour)
					if queues[s] == nil {
						var err error
						queues[s], err = workqueue.Open(s, "Jobs", "workers", &workqueue.Options{Ordered: ordered, MaxAttempts: 1000})
						require.NoError(t, err)
					}
					workOnce(t.Context(), s, queues[s])
					return g.queueEnd("Results")+g.queueEnd(deadLetters) >= ended
				})
			}
			for round := range int64(2) {
				workUntil(12*round + 3)
				leader := g.leader()
				g.kill(leader)
				workUntil(12*round + 9)
				g.start(leader)
				g.awaitVoters(leader)
			}
			workUntil(g.queueEnd("Jobs"))
			g.kill(0, 1, 2)
			g.startAll()
			workUntil(0) // nothing may come again

			want, got := map[string][]string{}, map[string][]string{}
			for _, topic := range []string{"Jobs", "Results", deadLetters} {
				for r, err := range g.members[g.leader()].Store().Messages(topic, 0, 0) {
					require.NoError(t, err)
					got[topic] = append(got[topic], string(r.Body))
					if topic == "Jobs" {
						end := []string{deadLetters, "Results"}[min(1, r.Flag)]
						want[end] = append(want[end], string(r.Body))
					}
				}
			}
			for topic, bodies := range want {
				require.ElementsMatch(t, bodies, got[topic])
				require.True(t, !ordered || slices.Equal(bodies, got[topic]), "%v", got[topic])
			}
			g.requireEqual(0, 1, 2)
		})
	}
}

// workInOrder lets four workers use the leader until they have reached a number of jobs, or its term ends. It kills the leader while
// they work, and returns which member that was.
func (g *group) workInOrder(rules *workqueue.Options, history *ordertest.History, until int) int {
	leader, term := g.term()
	member := g.members[leader]
	q, err := workqueue.Open(term.Store(), "Jobs", "workers", rules)
	require.NoError(g, err)
	ctx, cancel := context.WithCancel(g.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	for range 4 {
		workers.Go(func() {
			defer cancel()
			for job, err := range q.Jobs(ctx) {
				if err != nil || member.term.Load() != term {
					return
				}
				if err := ordertest.Work(ctx, job, rand.Int(), history.Record); err != nil {
					return
				}
			}
		})
	}
	g.await("finished jobs", func() bool {
		done, err := history.Progress()
		require.NoError(g, err)
		return done >= until || ctx.Err() != nil || member.term.Load() != term
	})
	g.kill(leader)
	return leader
}

func TestANewLeaderKeepsTheOrderAndRepeatsAtMostOneJobOfAKey(t *testing.T) {
	t.Parallel()
	const keys, perRound = 5, 20
	for name, rules := range ordertest.Kinds() {
		t.Run(name, func(t *testing.T) {
			if rules.Ordered {
				longtest.Only(t)
			}
			g, rounds := newTimedGroup(t).startAll(), longtest.Size(3, 8)
			var history ordertest.History
			for round, done := 0, 0; done < keys*perRound*rounds; round++ {
				until := keys * perRound * rounds
				if round < rounds { // new jobs, so that a late kill still leaves work
					g.storeOnce(ordertest.Messages("Jobs", &rules, keys, round*perRound, (round+1)*perRound))
				}
				if round < rounds-1 {
					until = keys*perRound*round + keys*perRound/2
				}
				killed := g.workInOrder(&rules, &history, until)
				history.Crash()
				g.now.Add(hour)
				g.start(killed)
				g.awaitVoters(killed)
				var err error
				done, err = history.Progress()
				require.NoError(t, err)
			}
		})
	}
}

// storeOnce stores messages exactly once, even if an election comes in between.
func (g *group) storeOnce(messages []*message.Message) {
	g.await("the messages", func() bool {
		_, term := g.term()
		b := term.Store().NewBatch()
		b.IfNew(string(messages[0].Body))
		for _, m := range messages {
			b.Put(m)
		}
		_, err := b.Commit(g.Context())
		return err == nil || errors.Is(err, rocketstore.ErrDuplicate)
	})
}
