package workqueue_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func (r *rig) lease(n int, o workqueue.LeaseOptions, want ...string) []*workqueue.Job {
	r.Helper()
	o.NoWait = true
	jobs, err := r.queue.Lease(r.ctx, n, &o)
	r.ok(err)
	var got []string
	for _, job := range jobs {
		got = append(got, string(job.Message.Body))
	}
	require.ElementsMatch(r, want, got)
	return jobs
}

// putLettered puts messages whose keys are the first letters of their bodies.
func (r *rig) putLettered(bodies ...string) {
	for _, body := range bodies {
		m := &message.Message{Topic: topic, Body: []byte(body)}
		r.ok(m.SetOrderKey(body[:1]))
		r.send(m)
	}
}

func TestLeaseAndItsAcknowledgementOutlastAKill(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		r.putLettered("a1", "a2")
		receipt := r.lease(1, workqueue.LeaseOptions{Invisible: time.Minute}, "a1")[0].Receipt
		r.kill()
		require.WithinDuration(r, r.in(time.Minute), r.requireState(workqueue.ID{}, workqueue.Running).Due, time.Second)
		r.ok(r.queue.Ack(r.ctx, receipt))
		require.ErrorIs(r, r.queue.Ack(r.ctx, receipt), workqueue.ErrExpired)
		r.kill()
		r.ok(r.queue.Ack(r.ctx, r.receive(1)[0].Receipt))
		r.kill()
		r.finished()
	})
}

func TestLateAcknowledgement(t *testing.T) {
	meanwhile := map[string]func(*rig){"nothing": func(*rig) {}, "kill": (*rig).kill, "restart": (*rig).restart, "retention": func(r *rig) { r.expire() }}
	for name, event := range meanwhile {
		t.Run(name, func(t *testing.T) {
			inAllOrders(t, func(r *rig) {
				r.putLettered("a1")
				first := r.lease(1, workqueue.LeaseOptions{}, "a1")[0]
				r.pass(2 * time.Hour)
				event(r)
				r.ok(r.queue.Ack(r.ctx, first.Receipt))
				require.ErrorIs(r, r.queue.Ack(r.ctx, first.Receipt), workqueue.ErrExpired)

				r.putLettered("a2")
				first = r.lease(1, workqueue.LeaseOptions{}, "a2")[0]
				r.pass(2 * time.Hour)
				second := r.lease(1, workqueue.LeaseOptions{}, "a2")[0]
				event(r)
				require.ErrorIs(r, r.queue.Ack(r.ctx, first.Receipt), workqueue.ErrExpired)

				r.pass(2 * time.Hour) // it is dead, and then begins again
				require.ErrorIs(r, r.queue.Ack(r.ctx, second.Receipt), workqueue.ErrExpired)
				r.ok(r.queue.RetryNow(r.ctx, second.ID()))
				third := r.lease(1, workqueue.LeaseOptions{}, "a2")[0]
				r.pass(2 * time.Hour)
				require.ErrorIs(r, r.queue.Ack(r.ctx, first.Receipt), workqueue.ErrExpired)
				require.ErrorIs(r, r.queue.Ack(r.ctx, "nonsense"), workqueue.ErrExpired)
				r.ok(r.queue.Ack(r.ctx, third.Receipt))
				r.kill()
				r.finished()
			})
		})
	}
}

func TestLeaseTakesSeveralJobsOfAKey(t *testing.T) {
	for _, kills := range []bool{false, true} {
		bubble(t, func(r *rig) {
			r.rules.OrderByKey = true
			r.start()
			r.putLettered("a1", "b1", "a2", "b2", "a3", "a4", "c1")
			several := workqueue.LeaseOptions{SameKey: true, Invisible: time.Minute}
			jobs := r.lease(5, several, "a1", "b1", "a2", "b2", "a3")
			r.ok(r.lease(9, several, "c1")[0].Ack(r.ctx))
			for _, job := range jobs {
				if body := string(job.Message.Body); body == "a2" || body[0] == 'b' {
					r.ok(job.Ack(r.ctx))
				}
			}
			if kills {
				r.kill()
			}
			r.lease(9, several)
			r.pass(time.Minute)
			jobs = r.lease(9, several, "a1", "a3", "a4")
			for i, want := range []string{"a1", "a3", "a4"} {
				require.Equal(r, want, string(jobs[i].Message.Body))
			}
			r.pass(time.Minute)
			r.lease(9, workqueue.LeaseOptions{}, "a1")
		})
	}
}

func TestLeaseTakesSeveralJobsOfAnOrderedQueue(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start("1", "2", "3", "4")
		several := workqueue.LeaseOptions{SameKey: true}
		r.ok(r.lease(3, several, "1", "2", "3")[1].Ack(r.ctx))
		r.kill()
		r.lease(9, several)
		r.pass(time.Minute)
		r.lease(9, several, "1", "3", "4")
	})
}

func TestDeadLettersGoToAChosenTopic(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.DeadLetters = "Failed"
		r.start()
		id := r.putJob("a", workqueue.PutOptions{Name: "n", At: r.in(time.Hour)})
		r.pass(time.Hour)
		r.ok(r.expect("a", 1).RejectFor(r.ctx, errors.New("no milk")))
		r.restart()
		require.Equal(r, "no milk", r.requireState(id, workqueue.Dead).LastError)
		r.requireFree("n")
		require.Empty(r, r.bodies(deadLetters))

		r.openQueue(topic, "bar")
		r.ok(r.expect("a", 1).Ack(r.ctx))
		r.requireState(id, workqueue.Finished) // the letter is of another group

		r.rules.DeadLetters = ""
		r.openQueue("Failed", group)
		r.requireFree("n")
		job := r.expect("a", 1)
		require.Equal(r, []any{workqueue.ID{}, "", "no milk"}, []any{job.ID(), job.Name, job.LastError})
		r.ok(job.Retry(r.ctx, 0))
		require.Equal(r, workqueue.ID{}, r.expect("a", 2).ID())

		for bad, want := range map[string]string{"Other": "own topic", "a b": "invalid topic", deadLetters: "reserved", "rmq_sys_wheel_timer": "reserved"} {
			_, err := workqueue.Open(r.store, "Other", group, &workqueue.Options{DeadLetters: bad})
			require.ErrorContains(r, err, want)
		}
	})
}

func TestRocketMQFindsTheChosenTopicOfADeadLetterAfterAKill(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.DeadLetters = "Failed"
		r.start("a")
		r.ok(r.expect("a", 1).Reject(r.ctx))
		r.kill()
		var topics config.Topics
		_, err := config.Load(r.options.FS, &topics)
		r.ok(err)
		_, listed := topics.Table.Get("Failed")
		require.True(r, listed)
	})
}

func TestKeyOfACancelledJobIsFreedWithItsMessage(t *testing.T) {
	for name, remove := range map[string]func(*rig) error{
		"deletion": func(r *rig) error { return r.store.DeleteTopic(r.ctx, topic) },
		"trim":     func(r *rig) error { return r.store.Trim(r.ctx, topic, 0, 1) },
		"reset":    func(r *rig) error { return r.store.ConsumerGroup(group).Reset(r.ctx, topic, r.in(time.Second)) },
		"offset":   func(r *rig) error { r.store.SetConsumerOffset(topic, group, 0, rocketstore.FromEnd); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.rules = workqueue.Options{OrderByKey: true, Invisible: time.Hour}
				r.start()
				r.putLettered("a1")
				r.ok(r.queue.Cancel(r.ctx, r.expect("a1", 1).ID()))
				r.ok(remove(r))
				r.putLettered("a2")
				require.Equal(r, []string{"a2"}, r.drain())
			})
		})
	}
}

func TestLastAttemptThatEndsWhileTheQueueIsClosedMakesADeadLetter(t *testing.T) {
	inAllOrders(t, func(r *rig) {
		r.putLettered("a1")
		r.lease(1, workqueue.LeaseOptions{Invisible: time.Second}, "a1")
		r.pass(time.Second)
		r.lease(1, workqueue.LeaseOptions{}, "a1")
		r.ok(r.store.Close(r.ctx))
		r.openStore()
		r.pass(2 * time.Hour)
		r.openQueue(topic, group)
		r.pass(0)
		r.requireState(workqueue.ID{}, workqueue.Dead)
	})
}

func TestLeaseWithoutAWaitSeesAJobWhoseTimeIsOver(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		for range 10 {
			r.ok(r.lease(1, workqueue.LeaseOptions{}, "a")[0].Extend(r.ctx, 0))
		}
	})
}

func TestAReceiptWhoseMessageHasExpiredFreesItsKey(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey, r.rules.MayExpire = true, true
		r.start()
		r.putLettered("a1")
		receipt := r.lease(1, workqueue.LeaseOptions{Invisible: time.Hour}, "a1")[0].Receipt
		r.expireAll()
		r.putLettered("a2")
		require.ErrorIs(r, r.queue.Ack(r.ctx, receipt), workqueue.ErrExpired)
		r.lease(1, workqueue.LeaseOptions{}, "a2")
	})
}

func TestAReceiptDoesNotEndAJobWhoseMessageIsDamaged(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.putLettered("a1", "a2")
		receipt := r.lease(1, workqueue.LeaseOptions{Invisible: time.Hour}, "a1")[0].Receipt
		r.ok(r.store.Sync())
		record := r.records(func(c *commitlog.Record) bool { return string(c.Body) == "a1" })[0]
		harms["bit"](r, &record)
		_, err := r.queue.Resume(r.ctx, receipt)
		require.ErrorIs(r, err, workqueue.ErrExpired)
		r.lease(1, workqueue.LeaseOptions{})
	})
}
