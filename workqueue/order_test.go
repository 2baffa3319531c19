package workqueue_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// inBothKinds runs a test with Ordered and with OrderByKey.
func inBothKinds(t *testing.T, test func(r *rig)) {
	for _, kind := range []string{"by queue", "by key"} {
		t.Run(kind, func(t *testing.T) { inKind(t, kind, test) })
	}
}

// putKeyed puts messages whose first letter is their key. With Ordered, each key has a queue of its own.
func (r *rig) putKeyed(bodies ...string) {
	r.Helper()
	for _, body := range bodies {
		m := &message.Message{Topic: topic, Body: []byte(body)}
		if r.rules.Ordered {
			m.QueueID = int32(body[0] - 'a')
		}
		r.ok(m.SetOrderKey(body[:1]))
		r.send(m)
	}
}

func (r *rig) redrive() {
	r.Helper()
	_, err := r.group().Redrive(r.ctx, topic)
	r.ok(err)
}

// interruptions are the things that the order must outlast. None loses an acknowledgement.
var interruptions = map[string]func(r *rig){
	"nothing": func(*rig) {},
	"reopening": func(r *rig) {
		r.ok(r.queue.Close(r.ctx))
		r.openQueue(topic, group)
	},
	"a restart": (*rig).restart,
	"a kill": func(r *rig) {
		time.Sleep(time.Second)
		r.kill()
	},
	"retention": func(r *rig) { r.expireAll() },
	"retention twice and a kill": func(r *rig) {
		r.expireAll()
		r.expireAll()
		r.kill()
	},
	"retention while it is closed": func(r *rig) {
		r.expireAll()
		r.ok(r.queue.Close(r.ctx))
		r.expireAll()
		r.openQueue(topic, group)
	},
	"an export": func(r *rig) {
		r.ok(r.store.Close(r.ctx))
		r.ok(r.move())
		r.start()
	},
}

// expireAll checks that retention deletes all that the log has now.
func (r *rig) expireAll() {
	r.Helper()
	_, end := r.store.Bounds()
	require.Greater(r, r.expire().LogStart, end)
}

func TestABlockedKeyBlocksNoOtherAndKeepsItsOrder(t *testing.T) {
	for name, interrupt := range interruptions {
		t.Run(name, func(t *testing.T) {
			inBothKinds(t, func(r *rig) {
				r.start()
				r.putKeyed("a1", "a2", "a3")
				r.ok(r.expect("a1", 1).Retry(r.ctx, time.Hour))
				r.putKeyed("b1", "a4", "b2")
				require.Equal(r, []string{"b1", "b2"}, r.drain())
				interrupt(r)
				r.putKeyed("a5", "c1")
				require.Equal(r, []string{"c1"}, r.drain())
				r.status(4, 0, 1, 0)
				require.EqualValues(r, 1, r.store.Stats().Jobs)
				r.jump(time.Hour)
				r.ok(r.expect("a1", 2).Ack(r.ctx))
				r.ok(r.expect("a2", 1).Ack(r.ctx))
				require.Equal(r, []string{"a3", "a4", "a5"}, r.drain())
				r.finished()
			})
		})
	}
}

func TestARedrivenLetterGoesToTheEndOfItsKey(t *testing.T) {
	for name, interrupt := range interruptions {
		t.Run(name, func(t *testing.T) {
			inBothKinds(t, func(r *rig) {
				r.start()
				for _, body := range []string{"a1", "a2", "b1"} {
					r.putKeyed(body)
					r.ok(r.expect(body, 1).Reject(r.ctx))
				}
				r.putKeyed("a3", "a4")
				r.ok(r.expect("a3", 1).Retry(r.ctx, time.Hour))
				r.redrive()
				r.putKeyed("a5")
				r.ok(r.expect("b1", 1).Retry(r.ctx, 2*time.Hour))
				r.putKeyed("b2", "c1")
				require.Equal(r, []string{"c1"}, r.drain())
				interrupt(r)
				require.Empty(r, r.drain())
				r.jump(time.Hour)
				require.Equal(r, []string{"a3", "a4", "a1", "a2", "a5"}, r.drain())
				r.jump(time.Hour)
				require.Equal(r, []string{"b1", "b2"}, r.drain())
				r.finished()
			})
		})
	}
}

func TestARedrivenLetterWaitsForTheUnreadMessagesAndTheJobInHand(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a1", "a2", "a3")
		r.ok(r.expect("a1", 1).Reject(r.ctx))
		inHand := r.expect("a2", 1)
		r.redrive()
		r.ok(inHand.Ack(r.ctx))
		inHand = r.expect("a3", 1)
		require.Empty(r, r.drain())
		r.ok(inHand.Ack(r.ctx))
		letter := r.expect("a1", 1)
		require.Equal(r, "a", letter.Message.OrderKey())
		require.NotContains(r, string(letter.Message.Properties), "_SYS_")
	})
}

func TestKeysBelongToTheirQueueAndMessagesWithoutOneHaveNoOrder(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start("x", "y")
		r.putKeyed("a1", "a2")
		other := &message.Message{Topic: topic, QueueID: 1, Body: []byte("a in queue 1")}
		r.ok(other.SetOrderKey("a"))
		r.send(other)
		var got []string
		for _, job := range r.receive(10) {
			got = append(got, string(job.Message.Body))
			r.ok(job.Retry(r.ctx, time.Minute))
		}
		require.ElementsMatch(r, []string{"x", "y", "a1", "a in queue 1"}, got)
		r.jump(time.Minute)
		require.Len(r, r.receive(10), 4)
	})
}

func TestTheOffsetPassesTheMessagesBehindAKey(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.putKeyed("a1", "a2", "a3")
		r.ok(r.expect("a1", 1).Retry(r.ctx, time.Hour))
		require.Empty(r, r.drain())
		time.Sleep(time.Second)
		require.Equal(r, map[int32]int64{0: 3}, (*assembly.Store)(r.store).GroupOffsets(topic, group))

		r.ok(r.queue.Close(r.ctx))
		time.Sleep(time.Minute)
		require.Empty(r, r.bodies(retryTopic), "a closed group copies no waiting message")
		r.rules.OrderByKey = false
		r.ok(r.store.ConsumerGroup(group).DropOrder(r.ctx, topic))
		r.openQueue(topic, group)
		r.ok(r.expect("a2", 1).Ack(r.ctx))
		r.ok(r.expect("a3", 1).Ack(r.ctx))
	})
}

func TestACrashRepeatsAtMostTheLastFinishedJobOfAKey(t *testing.T) {
	settlers := map[string]func(r *rig, job *workqueue.Job){
		"Ack":    func(r *rig, job *workqueue.Job) { r.ok(job.Ack(r.ctx)) },
		"AckIn":  func(r *rig, job *workqueue.Job) { r.ok(r.commit(r.resultOf(job))) },
		"Reject": func(r *rig, job *workqueue.Job) { r.ok(job.Reject(r.ctx)) },
	}
	for name, settleLast := range settlers {
		for finished := 1; finished <= 5; finished++ {
			t.Run(fmt.Sprint(name, " of job ", finished), func(t *testing.T) {
				inBothKinds(t, func(r *rig) {
					r.start()
					var rest []string
					for i := 1; i <= 6; i++ {
						body := fmt.Sprint("a", i)
						r.putKeyed(body)
						switch {
						case i < finished:
							r.ok(r.expect(body, 1).Ack(r.ctx))
						case i == finished:
							settleLast(r, r.expect(body, 1))
						default:
							rest = append(rest, body)
						}
					}
					r.kill()
					got := r.drain()
					if name == "Ack" && got[0] == fmt.Sprint("a", finished) {
						got = got[1:]
					}
					require.Equal(r, rest, got)
				})
			})
		}
	}
}

func TestAKeysNextJobWaitsForTheSyncOfThePreviousEnd(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		disk, syncs := r.onFragileDisk()
		r.options.SyncTimeout = time.Millisecond
		r.startAndRest()
		r.putKeyed("a1", "a2")
		r.ok(r.expect("a1", 1).Ack(r.ctx))
		syncs.Shut()
		_, err := r.queue.TryReceive(r.ctx, 1)
		require.ErrorIs(r, err, rocketstore.ErrSyncTimeout)
		syncs.Open()
		r.expect("a2", 1)
		r.cutPower(disk)
		r.jump(time.Hour)
		require.Equal(r, []string{"a2"}, r.drain())
	})
}

func TestAnOrderedPopDoesNotTurnBackAfterAPowerCut(t *testing.T) {
	bubble(t, func(r *rig) {
		disk, _ := r.onFragileDisk()
		r.rules.Ordered = true
		w := r.startRemote("1", "2", "3")
		run, err := w.Receive(r.ctx, &jobs.Request{Max: 2, Invisible: time.Minute, NoWait: true}, nil)
		r.ok(err)
		r.ok(run[0].Ack(r.ctx))
		r.ok(run[1].Ack(r.ctx))
		w.pop("3")
		r.cutPower(disk)
		r.jump(time.Hour)
		require.Equal(r, []string{"3"}, r.drain())
	})
}

func TestAResetReplaysTheJobsThatWereJustAcknowledged(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a1")
		r.ok(r.expect("a1", 1).Ack(r.ctx))
		r.store.SetConsumerOffset(topic, group, 0, 0)
		r.expect("a1", 1)
		time.Sleep(time.Second)
		r.kill()
		r.jump(time.Hour)
		require.Equal(r, []string{"a1"}, r.drain())
	})
}

func TestABlockedJobKeepsNoSegmentUnderKeepUnconsumed(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.options.Retention = rocketstore.Retention{MaxAge: time.Hour, Hours: rocketstore.EveryHour(), KeepUnconsumed: true, Every: 24 * time.Hour}
		r.rules.Selector = "skip IS NULL"
		r.start()
		r.putKeyed("a1", "a2")
		r.ok(r.expect("a1", 1).Retry(r.ctx, 72*time.Hour))
		skipped := &message.Message{Topic: topic, Body: []byte("skipped")}
		r.ok(skipped.SetProperty("skip", "yes"))
		r.send(skipped)
		for range 40 {
			r.putKeyed("b" + strings.Repeat(" ", segment/4))
		}
		r.putKeyed("a3")
		require.Len(r, r.drain(), 40)
		time.Sleep(time.Second)
		r.jump(24 * time.Hour)
		_, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{})
		r.ok(err)
		require.LessOrEqual(r, r.store.Stats().Segments, int64(2))
		r.jump(48 * time.Hour)
		require.Equal(r, []string{"a1", "a2", "a3"}, r.drain())
	})
}

func TestABacklogBehindAnOrderedJobStaysDespiteALimit(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start("first")
		r.ok(r.expect("first", 1).Retry(r.ctx, time.Hour))
		r.expireAll()
		for range 20 {
			r.put(0, strings.Repeat("x", segment/4))
		}
		r.expire()
		require.Zero(r, r.status(20, 0, 1, 0).Missed)
		r.jump(time.Hour)
		require.Len(r, r.drain(), 21)
	})
}

func TestReadingPausesAtTheLimitOfWaitingMessages(t *testing.T) {
	defer func(limit int) { jobs.MaxWaiting = limit }(jobs.MaxWaiting)
	require.GreaterOrEqual(t, jobs.MaxWaiting, 1_000_000)
	jobs.MaxWaiting = 3
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.putKeyed("a1", "a2", "a3", "b1", "a4", "b2")
		blocker := r.expect("a1", 1)
		require.Equal(r, []string{"b1"}, r.drain())
		require.Equal(r, 1, strings.Count(r.logged(), "paused reading"))
		r.ok(blocker.Ack(r.ctx))
		r.expect("a2", 1)
		r.expect("b2", 1)
	})
}

func TestAFailedJobKeepsItsKeyThroughRetentionAndAnExport(t *testing.T) {
	inBothKinds(t, func(r *rig) {
		r.start()
		r.putKeyed("a1", "a2", "a3")
		r.ok(r.expect("a1", 1).Reject(r.ctx))
		r.redrive()
		require.Equal(r, []string{"a2", "a3", "a1"}, r.drain())
		r.putKeyed("a4", "a5")
		r.ok(r.expect("a4", 1).Retry(r.ctx, time.Hour))
		require.Empty(r, r.drain())
		r.restart()
		for range 3 {
			r.expireAll()
			r.restart()
		}
		interruptions["an export"](r)
		require.Empty(r, r.drain())
		r.jump(2 * time.Hour)
		require.Equal(r, []string{"a4", "a5"}, r.drain())
	})
}

func TestTheToolsCountAWaitingMessageAsUnreadAndNameItsKey(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.OrderByKey = true
		r.start()
		r.putKeyed("a1", "a2")
		r.ok(r.expect("a1", 1).Retry(r.ctx, time.Hour))
		require.Empty(r, r.drain())
		r.ok(r.store.Close(r.ctx))
		d, err := read.Open(readfs.Of(r.disk))
		r.ok(err)
		waiting, err := timers.ReadWaiting(r.ctx, d)
		r.ok(err)
		require.Len(r, waiting.Popped, 1)
		require.Equal(r, 1, waiting.BehindKeys)
		why, err := why.Run(r.ctx, d, why.Request{Topic: topic, QueueOffset: 1, Group: group, Now: r.now()}, func(finding.Finding) {})
		r.ok(err)
		require.Contains(r, why.Steps[len(why.Steps)-1].Text, `it is unread, and waits for an older job of its key "a"`)
	})
}

func TestRetentionKeepsTheMessagesBehindACopyThatNoWorkerHasLookedAt(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start("a1")
		r.ok(r.expect("a1", 1).Reject(r.ctx))
		r.redrive()
		r.put(0, "a2")
		for range 2 {
			r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment*2/3)})
		}
		done, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1})
		r.ok(err)
		require.Positive(r, done.LogStart)
		require.Equal(r, []string{"a1", "a2"}, r.drain())
	})
}
