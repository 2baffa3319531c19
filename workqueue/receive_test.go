package workqueue_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/workqueue"
)

func (r *rig) tryReceive(n int) []*workqueue.Job {
	r.Helper()
	jobs, err := r.queue.TryReceive(r.ctx, n)
	r.ok(err)
	return jobs
}

func TestTryReceiveSeesEveryPutThatHasReturned(t *testing.T) {
	for _, mode := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Staged} {
		inAllKinds(t, func(r *rig) {
			r.options.Write = mode
			r.start()
			began := time.Now()
			require.Nil(r, r.tryReceive(1))
			for i := range int32(200) {
				r.put(i, "a")
				r.put(i/2+1000, "b")
				jobs := r.tryReceive(3)
				require.Len(r, jobs, 2)
				r.ok(jobs[0].Ack(r.ctx))
				r.ok(jobs[1].Ack(r.ctx))
			}
			r.put(0, "c")
			r.ok(r.group().Pause(r.ctx))
			require.Nil(r, r.tryReceive(1))
			require.Less(r, time.Since(began), time.Minute, "the clock of the bubble")
		})
	}
}

func (r *rig) requireExpired(receipt string) {
	r.Helper()
	_, err := r.queue.Resume(r.ctx, receipt)
	require.ErrorIs(r, err, workqueue.ErrExpired, receipt)
}

func TestAReceiptLastsUntilItsTimeEnds(t *testing.T) {
	despiteAll(t, longtest.Size(1, len(allKinds)), func(r *rig, interrupt func()) {
		r.start()
		r.putKeyed("a")
		failed := r.expect("a", 1)
		r.ok(failed.Fail(r.ctx, rocketstore.ErrDuplicate, 0))
		released := r.expect("a", 2)
		r.ok(released.Release(r.ctx))
		job := r.expect("a", 2)
		for range 600 {
			r.ok(job.Extend(r.ctx, time.Hour))
		}
		r.putKeyed("b")
		late := r.expect("b", 1)
		interrupt()
		r.requireExpired(failed.Receipt)
		r.requireExpired(released.Receipt)
		again, err := r.queue.Resume(r.ctx, job.Receipt)
		r.ok(err)
		require.Equal(r, []any{job.ID(), 2, job.LastError, job.Receipt, "a"}, []any{again.ID(), again.Attempt, again.LastError, again.Receipt, string(again.Message.Body)})
		r.ok(again.Ack(r.ctx))
		require.ErrorIs(r, job.Ack(r.ctx), workqueue.ErrExpired)
		r.requireExpired(job.Receipt)
		r.jump(time.Hour)
		r.requireExpired(late.Receipt)
		r.ok(r.expect("b", 2).Postpone(r.ctx, 0))
		require.Equal(r, []string{"b"}, r.drain())
	})
}

func TestTheReceiptOfAnAnsweredJobStaysExpired(t *testing.T) {
	for name, answer := range map[string]func(*rig, *workqueue.Job) error{
		"Retry":    func(r *rig, j *workqueue.Job) error { return j.Retry(r.ctx, time.Minute) },
		"Postpone": func(r *rig, j *workqueue.Job) error { return j.Postpone(r.ctx, time.Minute) },
		"Cancel":   func(r *rig, j *workqueue.Job) error { return r.queue.Cancel(r.ctx, j.ID()) },
		"Reset":    func(r *rig, _ *workqueue.Job) error { return r.group().Reset(r.ctx, topic, time.Time{}) },
	} {
		t.Run(name, func(t *testing.T) {
			inAllKinds(t, func(r *rig) {
				r.start()
				r.putKeyed("a")
				job := r.tryReceive(1)[0]
				r.ok(answer(r, job))
				r.tryReceive(1)
				r.requireExpired(job.Receipt)
				r.restart()
				r.requireExpired(job.Receipt)
			})
		})
	}
}

func TestAChangedOrForeignReceiptChangesNothing(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b")
		own, jobs := r.queue, r.receive(2)
		receipt := jobs[0].Receipt
		for i := range receipt {
			for _, c := range []string{"A", "B", "_", "=", "\n", ""} {
				if changed := receipt[:i] + c + receipt[i+1:]; changed != receipt {
					r.requireExpired(changed)
				}
			}
		}
		r.requireExpired("")
		r.requireExpired(strings.Repeat(receipt, 1000))
		r.openQueue(topic, "other")
		r.receive(2)
		r.requireExpired(receipt)
		r.queue = own
		r.status(0, 2, 0, 0)
		r.ok(jobs[0].Ack(r.ctx))
	})
}

func TestAResumedJobKeepsItsKeyInItsCheckPoint(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.putKeyed("a")
		receipt := r.expect("a", 1).Receipt
		r.restart()
		job, err := r.queue.Resume(r.ctx, receipt)
		r.ok(err)
		r.ok(job.Retry(r.ctx, time.Hour))
		points := r.records(isCheckPoint)
		require.Contains(r, string(points[len(points)-1].Body), `"keyed":true`)
	})
}
