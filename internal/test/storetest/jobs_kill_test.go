package storetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ordertest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// workers is the task of a victim that copies the jobs of the topic In to the topic Out.
type workers struct {
	workqueue.Options
	Count  int
	Fickle bool   // they retry and extend some jobs
	Poison string // the body of a job that kills the process
	Acking bool   // they copy nothing, and work as package ordertest does
}

// options moves the clock by a day in each round, so that the jobs of the last process are due.
func (*workers) options(round int) *rocketstore.Options {
	return &rocketstore.Options{
		SegmentSize: 1 << 20, QueueSegmentSize: 200_000, NoIndex: true,
		Now: func() int64 { return drainEpoch + int64(round)*(24*time.Hour).Milliseconds() },
	}
}

func (w *workers) run(s *rocketstore.Store, l *ledger) error {
	q, err := workqueue.Open(s, "In", "workers", &w.Options)
	if err != nil {
		return err
	}
	failed := make(chan error)
	for range w.Count {
		go func() {
			for job, err := range q.Jobs(context.Background()) {
				if err == nil {
					err = w.handle(s, l, job)
				}
				if err != nil {
					failed <- err
				}
			}
		}()
	}
	return <-failed
}

func (w *workers) handle(s *rocketstore.Store, l *ledger, job *workqueue.Job) error {
	ctx, body := context.Background(), string(job.Message.Body)
	if w.Acking {
		var lost error
		err := ordertest.Work(ctx, job, rand.Int(), func(event, body string) { lost = errors.Join(lost, l.record(entry{What: event, Body: body})) })
		return errors.Join(err, lost)
	}
	if err := l.record(entry{What: "job", Offset: int64(job.Attempt), Body: body}); err != nil {
		return err
	}
	switch n := rand.IntN(10); {
	case body == w.Poison:
		self, err := os.FindProcess(os.Getpid())
		if err != nil {
			return err
		}
		return errors.Join(self.Kill(), errors.New("poisoned"))
	case w.Fickle && n == 0:
		return job.Retry(ctx, 0)
	case w.Fickle && n == 1:
		if err := job.Extend(ctx, time.Hour); err != nil {
			return err
		}
	}
	return storeResult(ctx, s, job)
}

func storeResult(ctx context.Context, s *rocketstore.Store, job *workqueue.Job) error {
	b := s.NewBatch()
	b.Put(&message.Message{Topic: "Out", QueueID: job.Message.QueueID, Body: job.Message.Body})
	job.AckIn(b)
	_, err := b.Commit(ctx)
	return err
}

// putJobs puts the same numbered messages into some queues, and returns their bodies.
func putJobs(t *testing.T, s *rocketstore.Store, queues int32, from, to int) (all []string) {
	for i := from; i < to; i++ {
		all = append(all, strconv.Itoa(i))
		for id := range queues {
			_, err := s.Put(t.Context(), &message.Message{Topic: "In", QueueID: id, Body: []byte(strconv.Itoa(i))})
			require.NoError(t, err)
		}
	}
	return all
}

// finishJobs works until the topic Out has a number of messages and no job is left.
func (v *victim) finishJobs(t *testing.T, queues int32, results int) *rocketstore.Store {
	s := open(t, v.Dir, v.options())
	q, err := workqueue.Open(s, "In", "workers", &v.Work.Options)
	require.NoError(t, err)
	for id := range queues {
		results -= len(bodies(t, s, "Out", id))
	}
	for began := time.Now(); ; {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		jobs, err := q.Receive(ctx, 32)
		cancel()
		if err != nil {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			if results <= 0 && s.Stats().Jobs == 0 || time.Since(began) > 2*time.Minute {
				return s
			}
		}
		for _, job := range jobs {
			require.NoError(t, storeResult(t.Context(), s, job))
			results--
		}
	}
}

func TestKilledWorkersStoreEachResultExactlyOnce(t *testing.T) {
	t.Parallel()
	const queues, perRound, kills = 4, 150, 10
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			if ordered {
				longtest.Only(t)
			}
			v := &victim{Dir: golden.TempDir(t), Work: &workers{Ordered: ordered, MaxAttempts: 100, Count: 8, Fickle: true}}
			var want []string
			for ; v.Round < kills; v.Round++ {
				s := open(t, v.Dir, v.options()) // new jobs, so that a late kill still leaves work
				want = append(want, putJobs(t, s, queues, len(want), len(want)+perRound)...)
				require.NoError(t, s.Abandon())
				v.kill(t, 2+rand.IntN(queues*perRound/2))
			}
			s := v.finishJobs(t, queues, queues*len(want))
			for id := range int32(queues) {
				got := bodies(t, s, "Out", id)
				if !ordered {
					slices.Sort(got)
					slices.Sort(want)
				}
				require.Equal(t, want, got)
			}
		})
	}
}

func TestKilledWorkersKeepTheOrderAndRepeatAtMostOneJobOfAKey(t *testing.T) {
	t.Parallel()
	const keys, perRound = 6, 100
	for name, rules := range ordertest.Kinds() {
		t.Run(name, func(t *testing.T) {
			v := &victim{Dir: golden.TempDir(t), Work: &workers{Options: rules, Count: 4, Acking: true}}
			var history ordertest.History
			for ; v.Round < longtest.Size(4, 20); v.Round++ {
				s := open(t, v.Dir, v.options())
				for _, m := range ordertest.Messages("In", &rules, keys, v.Round*perRound, (v.Round+1)*perRound) {
					_, err := s.Put(t.Context(), m)
					require.NoError(t, err)
				}
				require.NoError(t, s.Abandon())
				for _, e := range v.kill(t, 2+rand.IntN(keys*perRound)) {
					history.Record(e.What, e.Body)
				}
				history.Crash()
			}
			s := open(t, v.Dir, v.options())
			q, err := workqueue.Open(s, "In", "workers", &rules)
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			for {
				done, err := history.Progress()
				require.NoError(t, err)
				if done == keys*perRound*v.Round {
					break
				}
				jobs, err := q.Receive(ctx, 1)
				require.NoError(t, err)
				require.NoError(t, ordertest.Work(ctx, jobs[0], rand.Int(), history.Record))
			}
		})
	}
}

func TestJobThatKillsItsProcessReachesMaxAttempts(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			v := &victim{Dir: golden.TempDir(t), Work: &workers{Ordered: ordered, MaxAttempts: 3, Count: 1, Poison: "2"}}
			s := open(t, v.Dir, v.options())
			putJobs(t, s, 1, 0, 5)
			require.NoError(t, s.Close(t.Context()))
			for attempt := int64(0); attempt < 3; v.Round++ {
				require.LessOrEqual(t, v.Round, 3, "only the first death may go uncounted")
				lines := v.kill(t, 0) // it kills itself
				last := lines[len(lines)-1]
				require.Equal(t, "2", last.Body)
				attempt = last.Offset
			}
			s = v.finishJobs(t, 1, 4)
			require.Equal(t, []string{"0", "1", "3", "4"}, bodies(t, s, "Out", 0))
			require.Equal(t, []string{"2"}, bodies(t, s, "%DLQ%workers", 0))
		})
	}
}
