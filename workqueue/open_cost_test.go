package workqueue_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// manyOffsets is more than a store saves along with the offsets of one group.
const manyOffsets = 150

// effort counts what some calls have cost.
type effort struct {
	configBytes int64 // read from and written to config/
	allocations int64 // a reading of the log makes several for each record
}

// watchEffort returns a function that measures calls. Call it before the store opens.
func (r *rig) watchEffort() (measure func(calls func()) effort) {
	var moved atomic.Int64
	r.options.FS = faultfs.Wrap(r.disk, func(c faultfs.Call) error {
		if strings.HasPrefix(c.Name, "config/") {
			moved.Add(int64(len(c.Data)))
		}
		return c.Do()
	})
	return func(calls func()) effort {
		var before, after runtime.MemStats
		time.Sleep(asleep)
		synctest.Wait()
		moved.Store(0)
		runtime.ReadMemStats(&before)
		calls()
		synctest.Wait()
		runtime.ReadMemStats(&after)
		return effort{moved.Load(), int64(after.Mallocs - before.Mallocs)}
	}
}

// requireAtMost checks that an effort is within a multiple of another.
func (e effort) requireAtMost(t *testing.T, factor float64, of effort) {
	t.Helper()
	const slack = 200
	require.LessOrEqual(t, float64(e.configBytes), factor*float64(of.configBytes)+slack, "bytes through config/")
	require.LessOrEqual(t, float64(e.allocations), factor*float64(of.allocations)+slack, "allocations")
}

// addOffsets gives the store a cursor's offsets in n queues.
func (r *rig) addOffsets(n int) {
	for id := range int32(n) {
		r.store.SetConsumerOffset("Wide", "reader", id, 0)
	}
	r.ok(r.store.SaveConsumerOffsets())
}

// useAndClose opens a group, lets a new message fail once, finishes its retry, and closes the group.
func (r *rig) useAndClose(name string) {
	r.Helper()
	r.rules.FromEnd = true
	r.openQueue(topic, name)
	r.put(0, "news")
	r.ok(r.expect("news", 1).Retry(r.ctx, 0))
	r.ok(r.expect("news", 2).Ack(r.ctx))
	r.ok(r.queue.Close(r.ctx))
}

func (r *rig) deleteGroup(name string) {
	r.Helper()
	r.ok(r.store.ConsumerGroup(name).Delete(r.ctx))
}

func (r *rig) loadTable(t config.Table) {
	r.Helper()
	_, err := config.Load(r.disk, t)
	r.ok(err)
}

func (r *rig) listedRetryTopics() (all []string) {
	var topics config.Topics
	r.loadTable(&topics)
	for name := range topics.Table.All() {
		if strings.HasPrefix(name, "%RETRY%") {
			all = append(all, name)
		}
	}
	return all
}

// groupsInMemory returns the size of the group table.
func (r *rig) groupsInMemory() (n int) {
	r.ok(admin.Look(r.ctx, (*assembly.Store)(r.store).Jobs(), func(s *admin.Survey) error {
		n = len(s.Marked())
		return nil
	}))
	return n
}

func TestALargeGroupDoesNotSlowTheLifeOfAnother(t *testing.T) {
	longtest.Only(t)
	neighbours := map[string]func(r *rig, n int){
		"waiting retries": func(r *rig, n int) {
			r.openQueue(topic, "large")
			for range n {
				r.put(0, "old")
				r.ok(r.expect("old", 1).Retry(r.ctx, time.Hour))
			}
		},
		"queues": func(r *rig, n int) {
			for id := range int32(n) {
				r.send(&message.Message{Topic: "Wide", QueueID: id})
			}
			r.openQueue("Wide", "large")
			r.drain()
		},
	}
	steps := []struct {
		name string
		take func(r *rig)
	}{
		{"open at the end", func(r *rig) { r.rules.FromEnd = true; r.openQueue(topic, group) }},
		{"first retry", func(r *rig) { r.put(0, "a"); r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour)) }},
		{"close", func(r *rig) { r.ok(r.queue.Close(r.ctx)) }},
		{"open again", func(r *rig) { r.rules.FromEnd = false; r.openQueue(topic, group) }},
		{"delete", func(r *rig) { r.deleteGroup(group) }},
		{"open after a deletion", func(r *rig) { r.openQueue(topic, "idle") }},
		{"close without a job", func(r *rig) { r.ok(r.queue.Close(r.ctx)) }},
		{"open the deleted name", func(r *rig) { r.openQueue(topic, group) }},
		{"open after a restart", func(r *rig) { r.openQueue(topic, group) }},
	}
	for name, grow := range neighbours {
		for _, keep := range []bool{false, true} {
			efforts := func(n int) (all []effort) {
				bubble(t, func(r *rig) {
					measure := r.watchEffort()
					r.options.QueueSegmentSize, r.options.Retention.KeepUnconsumed = 2000, keep
					r.options.SegmentSize = 16 << 20 // no step may pay for a new segment
					r.openStore()
					r.addOffsets(manyOffsets)
					r.put(0, "old")
					r.openQueue(topic, "first")
					r.ok(r.expect("old", 1).Retry(r.ctx, time.Hour)) // it creates the store's own queues
					grow(r, n)
					for i, step := range steps {
						if i == len(steps)-1 {
							r.ok(r.store.Close(r.ctx))
							r.openStore()
						}
						all = append(all, measure(func() { step.take(r) }))
					}
				})
				return all
			}
			small, large := efforts(1), efforts(1000)
			for i, step := range steps {
				t.Run(fmt.Sprintf("%s/keep=%t/%s", name, keep, step.name), func(t *testing.T) {
					large[i].requireAtMost(t, 1.5, small[i])
				})
			}
		}
	}
}

func TestOpeningTenTimesTheGroupsCostsTenTimesAsMuch(t *testing.T) {
	for name, setUp := range map[string]func(r *rig){
		"KeepUnconsumed": func(r *rig) { r.options.Retention.KeepUnconsumed = true },
		"FromEnd":        func(r *rig) { r.rules.FromEnd = true },
	} {
		t.Run(name, func(t *testing.T) {
			cost := func(n int) (spent effort) {
				bubble(t, func(r *rig) {
					measure := r.watchEffort()
					setUp(r)
					r.start("a")
					r.addOffsets(manyOffsets)
					spent = measure(func() {
						for i := range n {
							r.openQueue(topic, fmt.Sprint("g", i))
						}
						time.Sleep(time.Second)
					})
				})
				return spent
			}
			cost(300).requireAtMost(t, 12, cost(30))
		})
	}
}

func TestUsingTenTimesTheQueuesCostsTenTimesAsMuch(t *testing.T) {
	for name, groupOf := range map[string]func(topic string) string{
		"one group":   func(string) string { return group },
		"many groups": func(topic string) string { return topic },
	} {
		t.Run(name, func(t *testing.T) {
			cost := func(n int) (spent effort) {
				bubble(t, func(r *rig) {
					measure := r.watchEffort()
					r.options.QueueSegmentSize = 2000
					r.rules = workqueue.Options{OrderByKey: true, MaxAttempts: 3}
					r.openStore()
					spent = measure(func() {
						for i := range n {
							name := fmt.Sprint("Queue", i)
							r.openQueue(name, groupOf(name))
							r.send(&message.Message{Topic: name})
							r.ok(r.expect("", 1).Retry(r.ctx, time.Hour))
						}
						time.Sleep(time.Second)
					})
					require.Len(r, r.listedRetryTopics(), n)
				})
				return spent
			}
			cost(200).requireAtMost(t, 10, cost(20))
		})
	}
}

func TestOpeningAllocatesLittleForAWaitingJob(t *testing.T) {
	const n = 2000
	for name, tt := range map[string]struct {
		wait func(r *rig)
		most float64 // allocations for each job
	}{
		"retry": {func(r *rig) {
			for range n {
				r.put(0, "a")
				r.ok(r.expect("a", 1).Fail(r.ctx, errors.New("down"), time.Hour))
			}
		}, 3},
		"key": {func(r *rig) {
			r.putSteps(slices.Repeat([]string{"a"}, n)...)
			r.ok(r.expect("a", 1).Retry(r.ctx, time.Hour))
			require.Empty(r, r.drain())
		}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				measure := r.watchEffort()
				r.options.SegmentSize, r.rules.OrderByKey = 4<<20, name == "key"
				r.start()
				tt.wait(r)
				r.ok(r.store.Close(r.ctx))
				spent := measure(func() {
					r.start()
					require.Empty(r, r.drain())
					time.Sleep(time.Second) // no second reading may follow
				})
				require.LessOrEqual(r, float64(spent.allocations), tt.most*n+5000)
			})
		})
	}
}

func TestDeletedGroupsDoNotSlowTheNextOnes(t *testing.T) {
	longtest.Only(t)
	cost := func(deleted int) (spent effort) {
		bubble(t, func(r *rig) {
			measure := r.watchEffort()
			r.options.QueueSegmentSize, r.options.SegmentSize = 2000, 16<<20
			r.openStore()
			live := func(from, to int) {
				for i := from; i < to; i++ {
					r.useAndClose(fmt.Sprint("g", 1000+i))
					r.deleteGroup(fmt.Sprint("g", 1000+i))
				}
			}
			live(0, deleted)
			spent = measure(func() {
				live(deleted, deleted+2)
				time.Sleep(asleep) // no reading of the log may follow either
			})
			require.Empty(r, r.listedRetryTopics())
		})
		return spent
	}
	cost(200).requireAtMost(t, 1.5, cost(20))
}

func TestADeletedGroupLeavesTheMemoryWithItsRetries(t *testing.T) {
	bubble(t, func(r *rig) {
		const n = 20
		r.start()
		for i := range n {
			r.useAndClose(fmt.Sprint("g", i))
			r.deleteGroup(fmt.Sprint("g", i))
		}
		require.Equal(r, 1+n, r.groupsInMemory(), "a new group of such a name must skip the retry")
		r.expire()
		for i := range n {
			r.useAndClose(fmt.Sprint("h", i))
			r.deleteGroup(fmt.Sprint("h", i))
			r.expire()
		}
		require.Less(r, r.groupsInMemory(), n)
	})
}

func TestANewGroupSkipsTheRetriesOfADeletedOne(t *testing.T) {
	for name, between := range map[string]func(r *rig){"at once": func(*rig) {}, "kill": (*rig).kill} {
		bubble(t, func(r *rig) {
			r.start()
			r.openQueue(topic, "late")
			r.put(0, "a", "b")
			a, b := r.expect("a", 1), r.expect("b", 1)
			r.ok(errors.Join(a.Retry(r.ctx, 0), b.Retry(r.ctx, time.Hour)))
			r.deleteGroup("late")
			for i := range 10 { // each deletion may search for spent groups
				r.store.SetConsumerOffset(topic, fmt.Sprint("other", i), 0, 0)
				r.deleteGroup(fmt.Sprint("other", i))
			}
			between(r)
			r.openQueue(topic, "late")
			r.ok(r.expect("a", 1).Retry(r.ctx, 0))
			require.Contains(r, r.listedRetryTopics(), "%RETRY%late_Orders", name)
			require.ElementsMatch(r, []string{"a", "b"}, r.drain(), name)
			r.jump(2 * time.Hour)
			require.Empty(r, r.drain(), name)
		})
	}
}

func TestADeletionKeepsTheRetryTopicsThatAreStillNeeded(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openStore()
		for _, pair := range [][2]string{{"b_c", "a"}, {"c", "a_b"}, {"d", "a"}, {"d", "rejecter"}} {
			r.rules.FromEnd = true
			r.openQueue(pair[0], pair[1])
			r.send(&message.Message{Topic: pair[0]})
			r.ok(r.expect("", 1).Retry(r.ctx, 0))
		}
		r.ok(r.expect("", 2).Reject(r.ctx))
		r.deleteGroup("a")
		r.deleteGroup("rejecter")
		require.ElementsMatch(r, []string{"%RETRY%a_b_c", "%RETRY%rejecter_d"}, r.listedRetryTopics())
		r.deleteGroup("a_b")
		require.Equal(r, []string{"%RETRY%rejecter_d"}, r.listedRetryTopics())
	})
}

func TestTheLogKeepsTheOffsetsOfAGroupAmongMany(t *testing.T) {
	for name, tt := range map[string]struct {
		use  func(r *rig)
		want int64
	}{
		"KeepUnconsumed": {func(r *rig) { r.openQueue(topic, group) }, 0},
		"FromEnd":        {func(r *rig) { r.rules.FromEnd = true; r.openQueue(topic, group) }, 1},
		"Close": {func(r *rig) {
			r.rules.Filter = "none"
			r.openQueue(topic, group)
			require.Empty(r, r.receive(1))
			r.ok(r.queue.Close(r.ctx))
		}, 1},
	} {
		for _, killed := range []bool{true, false} {
			bubble(t, func(r *rig) {
				r.options.Retention.KeepUnconsumed = name == "KeepUnconsumed"
				r.openStore()
				r.put(0, "a")
				r.addOffsets(manyOffsets)
				tt.use(r)
				if killed {
					r.ok(r.store.Abandon())
					r.openStore()
					require.Equal(r, map[int32]int64{0: tt.want}, (*assembly.Store)(r.store).GroupOffsets(topic, group), name)
					return
				}
				time.Sleep(time.Second) // RocketMQ reads only the file
				var offsets config.ConsumerOffsets
				r.loadTable(&offsets)
				at, saved := offsets.At(topic, group, 0)
				require.True(r, saved, name)
				require.Equal(r, tt.want, at, name)
			})
		}
	}
}

func TestAGroupThatOpensAgainContinuesAsAfterARestart(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		reopen := func() {
			r.ok(r.queue.Close(r.ctx))
			r.openQueue(topic, group)
		}
		r.start("a", "b")
		r.ok(r.expect("a", 1).Ack(r.ctx))
		held := r.expect("b", 1)
		reopen()
		require.ErrorIs(r, held.Ack(r.ctx), workqueue.ErrExpired)
		require.Empty(r, r.receive(1))
		r.jump(time.Minute)
		r.ok(r.expect("b", 2).Ack(r.ctx))

		reopen()
		time.AfterFunc(50*time.Millisecond, func() { r.put(0, "c") })
		r.ok(r.expect("c", 1).Ack(r.ctx)) // the new Queue watches the topic too

		r.ok(r.queue.Close(r.ctx))
		r.store.SetConsumerOffset(topic, group, 0, 1)
		time.Sleep(asleep)
		r.openQueue(topic, group)
		require.Equal(r, []string{"b", "c"}, r.drain())
		r.finished()
	})
}

func TestAGroupOpensFromTheLogAfterAFailedClose(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.expect("a", 1)
		_, end := r.store.Bounds()
		const left = 200 // bytes of the segment, too few for a check point
		r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment-end-left)})
		synctest.Wait() // dispatch must not meet the full disk
		r.disk.Limit(1)
		require.ErrorIs(r, r.queue.Close(r.ctx), syscall.ENOSPC)
		r.disk.Limit(0)
		r.openQueue(topic, group)
		require.Equal(r, []string{"a"}, r.drain(), "the log has no deadline for the job")
	})
}
