package workqueue_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
)

// asleep is a time after which an idle group rests.
const asleep = 5 * time.Second

func TestTenTimesTheQueuesCostTenTimesAsMuch(t *testing.T) {
	for name, use := range map[string]func(r *rig){
		"open":     func(*rig) {},
		"job":      func(r *rig) { r.expect("a", 1) },
		"ordered":  func(r *rig) { r.expect("a", 1) },
		"priority": func(r *rig) { r.expect("a", 1) },
		"closed":   func(r *rig) { r.ok(r.expect("a", 1).Ack(r.ctx)); r.ok(r.queue.Close(r.ctx)) },
	} {
		// cost returns the bytes that pass through config/, and the allocations of opening all groups again.
		cost := func(n int) (bytes int64, allocations float64) {
			bubble(t, func(r *rig) {
				var moved atomic.Int64
				r.options.FS = faultfs.Wrap(r.disk, func(c faultfs.Call) error {
					if strings.HasPrefix(c.Name, "config/") {
						moved.Add(int64(len(c.Data)))
					}
					return c.Do()
				})
				r.rules.Ordered, r.rules.Priority = name == "ordered", name == "priority"
				r.start("a")
				synctest.Wait() // the first step of upkeep reads the tables, and must not race with the groups below
				for i := range n {
					r.openQueue(topic, fmt.Sprint("g", i))
					use(r)
				}
				r.restart()
				synctest.Wait()
				i := 0
				allocations = float64(n) * testing.AllocsPerRun(n-1, func() { r.openQueue(topic, fmt.Sprint("g", i)); i++ })
				r.ok(r.store.Close(r.ctx))
				bytes = moved.Load()
			})
			return bytes, allocations
		}
		fewBytes, fewAllocations := cost(6)
		bytes, allocations := cost(60)
		require.Less(t, bytes, 12*fewBytes, name)
		require.Less(t, allocations, 20*fewAllocations, name)
	}
}

// RocketMQ reads only the file. After a kill it would choose a later end, and skip messages.
func TestAStartAtTheEndIsSavedAtOnce(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.rules.FromEnd = true
		r.openQueue(topic, "late")
		var offsets config.ConsumerOffsets
		_, err := config.Load(r.disk, &offsets)
		r.ok(err)
		at, _ := offsets.At(topic, "late", 0)
		require.EqualValues(r, 1, at)
	})
}

// Each visit to a group reads the clock.
func TestIdleQueuesAreNotVisited(t *testing.T) {
	for _, state := range []string{"waiting", "with a job", "closed with a job", "beside a busy one"} {
		reads := func(n int) (count int64) {
			bubble(t, func(r *rig) {
				var calls atomic.Int64
				r.options.Now = func() int64 { calls.Add(1); return r.now() }
				r.start("a")
				for i := range n {
					r.openQueue(topic, fmt.Sprint("g", i))
					q, job := r.queue, r.expect("a", 1)
					go func() { _, _ = q.Receive(r.ctx, 1) }()
					switch state {
					case "waiting":
						r.ok(job.Ack(r.ctx))
					case "closed with a job":
						r.ok(q.Close(r.ctx))
					}
				}
				r.openQueue("Busy", group)
				time.Sleep(asleep)
				calls.Store(0)
				for range 10 {
					time.Sleep(time.Second)
					if state == "beside a busy one" {
						r.send(&message.Message{Topic: "Busy"})
						r.ok(r.expect("", 1).Ack(r.ctx))
					}
				}
				count = calls.Load()
			})
			return count
		}
		require.Less(t, reads(30), reads(1)+100, state)
	}
}

func TestARestingGroupWakes(t *testing.T) {
	for name, event := range map[string]func(r *rig) (body string){
		"new queue":  func(r *rig) string { r.put(7, "new"); return "new" },
		"clock jump": func(r *rig) string { r.jump(time.Minute); return "b" },
		"real clock": func(*rig) string { time.Sleep(30*time.Second - asleep); return "b" },
		"trim":       func(r *rig) string { r.ok(r.store.Trim(r.ctx, topic, 0, 2)); return "c" },
		"offset in a batch": func(r *rig) string {
			b := r.store.NewBatch()
			b.SetOffset(topic, group, 0, 0)
			r.ok(r.commit(b))
			return "a"
		},
		"forgotten offsets": func(r *rig) string {
			r.store.ForgetConsumerOffsets(func(string, string) bool { return true })
			return "a"
		},
	} {
		bubble(t, func(r *rig) {
			r.rules.Ordered = true
			if name == "real clock" {
				r.options.Now = nil
			}
			r.start("a", "b", "c")
			r.ok(r.expect("a", 1).Ack(r.ctx))
			r.expect("b", 1)
			got := make(chan string, 1)
			go func() {
				if jobs, err := r.queue.Receive(r.ctx, 1); err == nil {
					got <- string(jobs[0].Message.Body)
				}
			}()
			time.Sleep(asleep)
			require.Empty(r, got, name)
			want := event(r)
			time.Sleep(time.Second / 2)
			synctest.Wait()
			require.Len(r, got, 1, name)
			require.Equal(r, want, <-got, name)
		})
	}
}

func TestTheJobOfARestingClosedGroupBecomesARetry(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a")
		r.expect("a", 1)
		r.ok(r.queue.Close(r.ctx))
		time.Sleep(asleep)
		r.jump(time.Minute)
		time.Sleep(time.Second)
		require.Equal(r, []string{"a"}, r.bodies(retryTopic))
	})
}

func TestGroupsWithoutJobsAreListedAMomentLater(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start()
		r.ok(r.store.ConsumerGroup(group).Pause(r.ctx))
		for _, name := range []string{"closed", "deleted"} {
			r.openQueue(topic, name)
			r.ok(r.queue.Close(r.ctx))
		}
		r.ok(r.store.ConsumerGroup("deleted").Delete(r.ctx))
		time.Sleep(time.Second)
		var groups config.SubscriptionGroups
		_, err := config.Load(r.disk, &groups)
		r.ok(err)
		ordered := map[string]bool{}
		for name, g := range groups.Table.All() {
			ordered[name] = g.ConsumeMessageOrderly
		}
		require.Equal(r, map[string]bool{group: true, "closed": true}, ordered)
	})
}

// besideIdleWork prepares groups with n things that rest.
var besideIdleWork = map[string]func(r *rig, n int){
	"queues": func(r *rig, n int) {
		for id := range int32(n) {
			r.put(id, "x")
		}
		r.drain()
	},
	"queues of another group": func(r *rig, n int) { r.addOffsets(n) },
	"retries": func(r *rig, n int) {
		for range n {
			r.put(0, "x")
			r.ok(r.expect("x", 1).Retry(r.ctx, time.Hour))
		}
	},
	"messages behind a key": func(r *rig, n int) {
		r.putKeyed("x")
		r.ok(r.expect("x", 1).Retry(r.ctx, time.Hour))
		r.putKeyed(slices.Repeat([]string{"x"}, n)...)
		r.drain()
	},
}

func TestAJobCostsNoMoreBesideMoreIdleWork(t *testing.T) {
	for name, prepare := range besideIdleWork {
		t.Run(name, func(t *testing.T) {
			cost := func(n int) (e effort) {
				bubble(t, func(r *rig) {
					r.rules.OrderByKey, r.options.SegmentSize = true, 8<<20
					r.options.QueueSegmentSize = 2000
					measure := r.watchEffort()
					r.start()
					prepare(r, n)
					work := func() {
						r.putKeyed("a")
						r.ok(r.expect("a", 1).Retry(r.ctx, time.Second))
						time.Sleep(2400 * time.Millisecond) // for some ticks and a sweep
						r.ok(r.expect("a", 2).Ack(r.ctx))
					}
					least := math.Inf(1) // now and then the store saves all offsets, which some of the runs miss
					e = measure(func() {
						for range 3 {
							least = min(least, testing.AllocsPerRun(1, work))
						}
					})
					e.allocations = int64(least)
				})
				return e
			}
			const n, saves, bytesPerEntry = 4500, 4, 25
			few, many := cost(n/3), cost(n)
			require.Less(t, many.allocations, few.allocations*3/2)
			require.Less(t, many.configBytes, int64(n*saves*bytesPerEntry))
		})
	}
}
