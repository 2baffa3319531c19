package workqueue_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestOnlyTheUnacknowledgedJobComesAgain(t *testing.T) {
	for i, dialect := range []string{"3.1", "4.9", "5.3", "5.3"} {
		bubble(t, func(r *rig) {
			r.options.Dialect, r.options.HoldDelayed, r.options.RecordCRC = dialect, i == 3, i == 2
			if i == 1 {
				r.options.FS = faultfs.AsDisk(r.disk)
			}
			r.start("a", "b", "c")
			jobs := r.receive(32)
			r.ok(jobs[2].Ack(r.ctx))
			time.Sleep(2 * time.Second)
			r.ok(jobs[0].Ack(r.ctx))
			require.EqualValues(r, 1, r.store.Stats().Jobs)
			require.Equal(r, 2*time.Second, r.store.Stats().OldestJob)
			r.jump(27 * time.Second)
			require.Empty(r, r.drain())
			r.jump(time.Second)
			again := r.expect("b", 2)
			require.NotEqual(r, jobs[1].Receipt, again.Receipt)
			r.ok(again.Ack(r.ctx))
			r.finished()
		})
	}
}

func TestAnExpiredReceiptChangesNothing(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a")
		refused := func(j *workqueue.Job) {
			for _, err := range []error{j.Ack(r.ctx), j.Retry(r.ctx, 0), j.Extend(r.ctx, time.Hour), j.Reject(r.ctx), r.commit(r.resultOf(j))} {
				require.ErrorIs(r, err, workqueue.ErrExpired)
			}
		}
		late := r.expect("a", 1)
		r.jump(30 * time.Second)
		refused(late)
		job := r.expect("a", 2)
		refused(late)
		r.ok(job.Retry(r.ctx, time.Minute))
		refused(job)
		r.jump(time.Minute)
		job = r.expect("a", 3)
		r.kill()
		refused(job)
		require.Empty(r, r.bodies("Results"))
		require.Equal(r, []string{"a"}, r.drain())
	})
}

func TestJobsBecomeDeadLetters(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.rules.MaxAttempts = 2
		r.start("retried")
		r.ok(r.expect("retried", 1).Retry(r.ctx, 0))
		r.ok(r.expect("retried", 2).Retry(r.ctx, time.Hour))
		r.put(0, "rejected", "forgotten")
		r.ok(r.expect("rejected", 1).Reject(r.ctx))
		for attempt := range 2 {
			r.expect("forgotten", attempt+1)
			r.restart()
			r.jump(time.Minute)
		}
		r.finished()
		require.Equal(r, []string{"retried", "rejected", "forgotten"}, r.bodies(deadLetters))
	})
}

func TestAnOrderedJobBlocksOnlyItsQueue(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start("a", "b", "c")
		r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour))
		r.kill()
		r.put(1, "x", "y")
		require.Equal(r, []string{"x", "y"}, r.drain())
		r.restart()
		require.Empty(r, r.drain())
		r.jump(time.Hour)
		r.ok(r.expect("a", 2).Ack(r.ctx))
		require.Equal(r, []string{"b", "c"}, r.drain())
		r.finished()
	})
}

func TestAGroupMayChangeBetweenOrderedAndUnordered(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.start("a")
		r.expect("a", 1)
		r.rules.Ordered = !r.rules.Ordered
		r.restart()
		time.Sleep(time.Minute)
		r.ok(r.expect("a", 2).Ack(r.ctx))
		r.finished()
	})
}

func TestWaitingWorkersGetNewQueuesAndEndWithTheStore(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		results := make(chan error)
		for range 3 {
			go func() {
				for _, err := range r.queue.Jobs(r.ctx) {
					results <- err
				}
			}()
		}
		for _, queue := range []int32{7, 7, 2} {
			synctest.Wait()
			r.put(queue, "a")
			r.ok(<-results)
		}
		r.ok(r.store.Abandon())
		for range 3 {
			require.ErrorIs(r, <-results, rocketstore.ErrClosed)
		}
	})
}

func TestAnEndedContextLosesAndRepeatsNothing(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		ended, cancel := context.WithCancel(r.ctx)
		cancel()
		_, err := r.queue.Receive(ended, 1)
		require.ErrorIs(r, err, context.Canceled)
		job := r.expect("a", 1)
		require.ErrorIs(r, job.Reject(ended), context.Canceled)
		r.ok(job.Ack(r.ctx))
		r.ok(r.queue.Close(ended))
		r.kill()
		r.finished()
	})
}

func TestOpenRefusesByName(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start()
		for want, c := range map[string]struct {
			topic, group string
			rules        workqueue.Options
		}{
			"already open":                    {topic: topic, group: group},
			"shorter names":                   {topic: strings.Repeat("t", 127), group: strings.Repeat("g", 121)},
			"invalid topic":                   {topic: "a.b", group: group},
			"reserved":                        {topic: reviveTopic, group: group},
			"another group":                   {topic: deadLetters, group: group},
			"Invisible":                       {"t", "g", workqueue.Options{Invisible: -1}},
			"MaxAttempts":                     {"t", "g", workqueue.Options{MaxAttempts: -1}},
			"Ordered and OrderByKey exclude":  {"t", "g", workqueue.Options{Ordered: true, OrderByKey: true}},
			"Priority and OrderByKey exclude": {"t", "g", workqueue.Options{Priority: true, OrderByKey: true}},
			"no tag":                          {"t", "g", workqueue.Options{Filter: "||"}},
		} {
			_, err := workqueue.Open(r.store, c.topic, c.group, &c.rules)
			require.ErrorContains(r, err, want)
		}
		r.ok(r.store.Close(r.ctx))
		_, err := workqueue.Open(r.store, topic, group, nil)
		require.ErrorIs(r, err, rocketstore.ErrClosed)
		r.options.ReadOnly = true
		r.openStore()
		_, err = workqueue.Open(r.store, topic, group, nil)
		require.ErrorIs(r, err, mappedfile.ErrReadOnly)
	})
}

func TestPromptJobsCostAlmostNoRecords(t *testing.T) {
	longtest.Only(t)
	for _, c := range []struct {
		n     int
		pause time.Duration
		// With an order, acknowledgements are written too. That takes two records for each round through the eight keys.
		// With pauses, each is written at its tick, before the offset.
		moreInOrder int
	}{{5000, 0, 2 * 5000 / 8}, {60, 700 * time.Millisecond, 60 * 5}} {
		n, pause := c.n, c.pause
		inBothOrders(t, func(r *rig) {
			r.start()
			for i := range n {
				r.put(int32(i%8), "a")
				job := r.expect("a", 1)
				time.Sleep(pause / 10)
				r.ok(job.Ack(r.ctx))
				time.Sleep(pause)
			}
			r.ok(r.queue.Close(r.ctx))
			records := 0
			for _, err := range (*assembly.Store)(r.store).Records(0) {
				r.ok(err)
				records++
			}
			most := n / 10
			if r.rules.Ordered {
				most += c.moreInOrder
			}
			require.LessOrEqual(r, records-n, most)
		})
	}
}

func TestAJobThatWaitsInPlaceDoesNotHoldTheOffsetBack(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Invisible = 100 * time.Millisecond
		r.start()
		r.send(&message.Message{Topic: topic, Properties: message.Properties("p\x01" + strings.Repeat("x", 32760))})
		r.expect("", 1)
		r.kill()
		r.expect("", 1)
		time.Sleep(2 * time.Second)
		require.Equal(r, map[int32]int64{0: 1}, (*assembly.Store)(r.store).GroupOffsets(topic, group))
		r.expect("", 2)
	})
}

func TestAJobTooLargeForACopyComesAgainInPlace(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.MaxAttempts = 3
		r.start()
		r.send(&message.Message{Topic: topic, Properties: message.Properties("p\x01" + strings.Repeat("x", 32760))})
		r.ok(r.expect("", 1).Retry(r.ctx, 0))
		r.expect("", 2)
		r.kill()
		r.jump(time.Minute)
		r.ok(r.expect("", 3).Retry(r.ctx, 0))
		r.finished()
		require.Len(r, r.bodies(deadLetters), 1)
	})
}
