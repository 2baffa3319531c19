package replicated

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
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
