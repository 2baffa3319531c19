package workqueue_test

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ordertest"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func numbers(n int) (all []string) {
	for i := range n {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

func TestWorkBehindAStuckJobIsNotRepeated(t *testing.T) {
	for _, clean := range []bool{true, false} {
		bubble(t, func(r *rig) {
			r.start(numbers(100)...)
			r.expect("0", 1)
			require.Len(r, r.drain(), 99)
			if clean {
				r.restart()
			} else {
				time.Sleep(900 * time.Millisecond)
				r.kill()
			}
			require.Empty(r, r.drain())
			r.jump(time.Minute)
			r.ok(r.expect("0", 2).Ack(r.ctx))
			r.finished()
		})
	}
}

func TestAJobThatKillsItsProcessBecomesADeadLetter(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.rules.MaxAttempts = 3
		r.start(numbers(1300)...)
		var attempts []int
		done := map[string]bool{}
		for jobs := r.receive(32); len(jobs) > 0 && len(attempts) < 9; jobs = r.receive(32) {
			for _, job := range jobs {
				if string(job.Message.Body) == "1200" {
					attempts = append(attempts, job.Attempt)
					r.kill()
					break
				}
				r.ok(job.Ack(r.ctx))
				done[string(job.Message.Body)] = true
			}
		}
		require.Equal(r, []int{1, 1, 2, 3}, attempts)
		require.Equal(r, []string{"1200"}, r.bodies(deadLetters))
		require.Len(r, done, 1299)
	})
}

func TestOnlyAStoredBatchFinishesItsJob(t *testing.T) {
	bubble(t, func(r *rig) {
		r.start("a", "b")
		job := r.receive(2)[1]
		r.resultOf(job)
		failing, twice := r.resultOf(job), r.resultOf(job)
		failing.IfEnd("Results", 0, 9)
		require.ErrorIs(r, r.commit(failing), rocketstore.ErrConflict)
		job.AckIn(twice)
		results, err := twice.Commit(r.ctx)
		r.ok(err)
		require.Len(r, results, 1)
		require.ErrorIs(r, r.commit(r.resultOf(job)), workqueue.ErrExpired)
		r.kill()
		require.Equal(r, []string{"a"}, r.drain())
		require.Equal(r, []string{"b"}, r.bodies("Results"))
	})
}

// workAtRandom ignores errors, because receipts expire and the power may be off.
func (r *rig) workAtRandom(random *rand.Rand) {
	for range 6 {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		jobs, _ := r.queue.Receive(ctx, 1+random.IntN(3))
		cancel()
		for _, job := range jobs {
			d := time.Duration(random.IntN(4)) * 400 * time.Millisecond
			switch random.IntN(6) {
			case 0:
				continue
			case 1:
				_ = job.Retry(r.ctx, d)
			case 2:
				_ = job.Extend(r.ctx, 3*d)
			case 3:
				time.Sleep(d)
			}
			_ = r.commit(r.resultOf(job))
		}
	}
}

func TestAckInIsExactlyOnceAcrossPowerCutsAndRestarts(t *testing.T) {
	for seed := range uint64(4) {
		bubble(t, func(r *rig) {
			random, disk := rand.New(rand.NewPCG(seed, 0)), crashfs.New(r.disk)
			r.options.FS, r.rules = disk, workqueue.Options{Invisible: 2 * time.Second, MaxAttempts: 1000, Ordered: seed%4 == 3}
			r.start()
			for i, body := range numbers(150) {
				r.put(int32(i%3), body)
			}
			r.ok(r.store.Sync())
			for range 6 {
				stop := random.IntN(4)
				if stop > 1 {
					disk.CrashAfter(disk.Steps() + random.IntN(100))
				}
				var workers sync.WaitGroup
				for range 4 {
					own := rand.New(rand.NewPCG(seed, random.Uint64()))
					workers.Go(func() { r.workAtRandom(own) })
				}
				workers.Wait()
				if stop == 0 {
					r.ok(r.store.Close(r.ctx))
				}
				_ = r.store.Abandon()
				if stop > 1 {
					disk = crashfs.New(disk.Image(seed))
					r.options.FS = disk
				}
				r.start()
			}
			r.jump(time.Hour)
			require.ElementsMatch(r, numbers(150), append(r.drain(), r.bodies("Results")...), "seed %d", seed)
		})
	}
}

// workInOrder runs four workers until no job comes or the power is off. Some jobs are slow, so that ticks come in between.
func (r *rig) workInOrder(disk *crashfs.FS, random *rand.Rand, history *ordertest.History) {
	isOn := func() bool {
		_, err := disk.ReadDir(".")
		return err == nil
	}
	record := func(event, body string) {
		if isOn() { // else the process is gone
			history.Record(event, body)
		}
	}
	var workers sync.WaitGroup
	for range 4 {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		workers.Go(func() {
			for isOn() {
				ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
				jobs, err := r.queue.Receive(ctx, 1)
				cancel()
				if err != nil {
					return
				}
				time.Sleep([]time.Duration{0, 0, 0, 0, 50, 100, 200, 900}[own.IntN(8)] * time.Millisecond)
				_ = ordertest.Work(r.ctx, jobs[0], own.Int(), record) // fails when the power goes off
			}
		})
	}
	workers.Wait()
}

func TestAPowerCutKeepsTheOrderAndRepeatsAtMostOneJobOfAKey(t *testing.T) {
	const keys, perRound, cuts = 5, 10, 8
	for name, rules := range ordertest.Kinds() {
		for seed := range longtest.Size[uint64](2, 30) {
			t.Run(name+"/"+strconv.FormatUint(seed, 10), func(t *testing.T) {
				bubble(t, func(r *rig) {
					random, disk := rand.New(rand.NewPCG(seed, 0)), crashfs.New(r.disk)
					r.options.FS, r.options.Sync, r.rules = disk, rocketstore.SyncGroup, rules
					r.start()
					var history ordertest.History
					for round := range cuts {
						for _, m := range ordertest.Messages(topic, &rules, keys, round*perRound, (round+1)*perRound) {
							r.send(m)
						}
						disk.CrashAfter(disk.Steps() + random.IntN(150))
						r.workInOrder(disk, random, &history)
						_ = r.store.Abandon()
						history.Crash()
						disk = crashfs.New(disk.Image(random.Uint64()))
						r.options.FS = disk
						r.jump(time.Hour)
						r.start()
					}
					r.workInOrder(disk, random, &history)
					done, err := history.Progress()
					r.ok(err)
					require.Equal(r, keys*perRound*cuts, done)
					r.finished()
				})
			})
		}
	}
}

func TestMarksOutliveTheirCompaction(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Ordered = true
		r.start("waits")
		r.ok(r.expect("waits", 1).Retry(r.ctx, time.Hour))
		r.put(1, slices.Repeat([]string{"a"}, 4200)...)
		for range 4200 {
			r.ok(r.commit(r.resultOf(r.expect("a", 1))))
		}
		time.Sleep(time.Second)
		r.kill()
		skipped, _ := r.store.ConsumerOffset("rmq_sys_WORK_QUEUE", "CID_RMQ_SYS_WORK_QUEUE", 0)
		require.Greater(r, skipped, int64(4000))
		require.Empty(r, r.drain())
		r.jump(time.Hour)
		r.expect("waits", 2)
	})
}

func TestTruncateBringsBackTheJobsWhoseRecordsItCuts(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.HoldDelayed = true
		r.start("a", "b", "c")
		_, end := r.store.Bounds()
		r.put(0, "cut")
		jobs := r.receive(4)
		r.ok(r.commit(r.resultOf(jobs[0])))
		r.ok(jobs[1].Retry(r.ctx, 0))
		time.Sleep(3 * time.Second)
		r.ok(r.store.Truncate(r.ctx, end))
		r.put(0, "new")
		require.ErrorIs(r, jobs[3].Ack(r.ctx), workqueue.ErrExpired)
		require.Equal(r, []string{"a", "b", "c", "new"}, r.drain())
		r.finished()
	})
}

func TestJobsComeAgainOnAFullDisk(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Sparse = true // otherwise the log has a spare page, which a dead letter may get
		r.start("a", "b")
		time.Sleep(time.Second)
		r.disk.Limit(1) // not even the reserve helps
		for err := error(nil); err == nil; {
			_, err = r.store.Put(r.ctx, &message.Message{Topic: topic, Body: []byte("filler")})
		}
		require.ErrorIs(r, r.expect("a", 1).Reject(r.ctx), rocketstore.ErrDiskFull)
		require.Contains(r, r.drain(), "b")
		time.Sleep(time.Minute)
		r.expect("a", 2)
		r.disk.Limit(0)
		time.Sleep(time.Second)
		require.NotContains(r, r.drain(), "a") // the last fillers reach their queue only now
		time.Sleep(time.Second)
		r.kill()
		r.jump(time.Minute)
		r.ok(r.expect("a", 3).Ack(r.ctx))
		r.finished()
	})
}

func TestADamagedJobIsReportedAndBlocksNoOther(t *testing.T) {
	for _, inFlight := range []bool{false, true} {
		inBothOrders(t, func(r *rig) {
			r.start("damaged", "sound")
			time.Sleep(time.Second)
			if inFlight {
				r.ok(r.expect("damaged", 1).Extend(r.ctx, time.Second))
			}
			f, err := r.disk.OpenFile("commitlog/00000000000000000000", os.O_RDWR, 0)
			r.ok(err)
			defer f.Close()
			_, err = f.WriteAt([]byte("X"), 90)
			r.ok(err)
			r.jump(time.Minute)
			_, err = r.queue.Receive(r.ctx, 1)
			require.ErrorIs(r, err, rocketstore.ErrCorrupt)
			require.ErrorContains(r, err, "topic Orders, queue 0, offset 0")
			require.Equal(r, []string{"sound"}, r.drain())
		})
	}
}

func TestOffsetsOfALongerLogHideNothing(t *testing.T) {
	bubble(t, func(r *rig) {
		r.openStore()
		r.store.SetConsumerOffset(topic, group, 0, 50)
		r.store.SetConsumerOffset("rmq_sys_WORK_QUEUE", "CID_RMQ_SYS_WORK_QUEUE", 0, 50)
		r.store.SetConsumerOffset(reviveTopic, "CID_RMQ_SYS_REVIVE_GROUP", 0, 50)
		r.restart()
		r.put(0, "a", "b")
		r.ok(r.expect("a", 1).Retry(r.ctx, 900*time.Millisecond))
		r.ok(r.commit(r.resultOf(r.expect("b", 1))))
		time.Sleep(100 * time.Millisecond)
		r.kill()
		r.jump(time.Minute)
		r.ok(r.expect("a", 2).Ack(r.ctx))
		r.finished()
	})
}

func TestTruncateBringsBackTheJobsOfATrimThatItCuts(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		r.options.HoldDelayed = true
		r.start("a", "b", "c")
		time.Sleep(time.Second)
		_, end := r.store.Bounds()
		r.ok(r.store.Trim(r.ctx, topic, 0, 2))
		r.ok(r.expect("c", 1).Ack(r.ctx))
		time.Sleep(time.Second)
		r.ok(r.store.Truncate(r.ctx, end))
		require.Equal(r, []string{"a", "b", "c"}, r.drain())
	})
}

func TestACancelAndARetryOutlastAPowerCut(t *testing.T) {
	for seed := range longtest.Size[uint64](1, 3) {
		inAllKinds(t, func(r *rig) {
			disk := crashfs.New(r.disk)
			r.options.FS = disk
			cutPower := func() {
				disk.CrashAfter(disk.Steps())
				_ = r.store.Abandon()
				disk = crashfs.New(disk.Image(seed))
				r.options.FS = disk
				r.start()
			}
			ids := r.leaveEachState()
			r.leaveLast(ids)
			for _, body := range []string{"held", "unread", "comes now", "postponed", "broke twice"} {
				r.ok(r.queue.Cancel(r.ctx, ids[body]))
				cutPower()
			}
			for _, body := range []string{"delayed", "dead"} {
				r.ok(r.queue.RetryNow(r.ctx, ids[body]))
				cutPower()
			}
			require.ElementsMatch(r, []string{"delayed", "e"}, r.drain())
			r.status(0, 0, 0, 0)
		})
	}
}
