package workqueue_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// onFragileDisk lets the next store lose power, and its syncs hang. It makes no syncs in the background.
func (r *rig) onFragileDisk() (*crashfs.FS, *faultfs.Gate) {
	disk, syncs := crashfs.New(r.disk), new(faultfs.Gate)
	r.options.FS, r.options.FlushEvery = faultfs.On(disk, faultfs.Sync, syncs.PassLog), time.Hour
	return disk, syncs
}

// startAndRest is start that lets the service's first tick pass. A tick at a shut gate would wait for a mutex, which stops the clock.
func (r *rig) startAndRest(bodies ...string) {
	r.start(bodies...)
	synctest.Wait()
}

// cutPower starts again with only what was synced.
func (r *rig) cutPower(disk *crashfs.FS) {
	r.options.FS = disk.Image(0)
	r.kill()
}

func TestNoJobComesAgainThatWasAcknowledgedBeforeASync(t *testing.T) {
	calls := map[string]func(r *rig) error{
		"Sync":       func(r *rig) error { return r.store.Sync() },
		"Checkpoint": func(r *rig) error { return r.store.Checkpoint(r.ctx) },
	}
	const n = 700 // more marks than one batch holds
	for name, call := range calls {
		for _, policy := range []rocketstore.SyncPolicy{rocketstore.SyncGroup, rocketstore.SyncInterval} {
			for _, open := range [][]string{nil, {"4", "7"}} {
				t.Run(fmt.Sprint(name, policy, open), func(t *testing.T) {
					bubble(t, func(r *rig) {
						disk, _ := r.onFragileDisk()
						r.options.Sync = policy
						r.start()
						var batch []*message.Message
						for i := range n {
							batch = append(batch, &message.Message{Topic: topic, Body: []byte(strconv.Itoa(i))})
						}
						for part := range slices.Chunk(batch, 100) {
							_, err := r.store.PutBatch(r.ctx, part)
							r.ok(err)
						}
						for _, job := range r.receive(n) {
							if !slices.Contains(open, string(job.Message.Body)) {
								r.ok(job.Ack(r.ctx))
							}
						}
						r.ok(call(r))
						r.cutPower(disk)
						require.ElementsMatch(r, open, r.drain(), "the open jobs come at once")
						r.finished()
					})
				})
			}
		}
	}
}

func TestAnAnswerThatWaitsForTheDiskHoldsUpNoOtherWork(t *testing.T) {
	bubble(t, func(r *rig) {
		_, syncs := r.onFragileDisk()
		r.startAndRest("a", "b", "c")
		slow := r.expect("a", 1)
		r.ok(slow.Extend(r.ctx, time.Hour)) // it saves the tables
		syncs.Shut()
		answers := make(chan error, 2)
		go func() { answers <- r.queue.Cancel(r.ctx, workqueue.ID{Offset: 2}) }()
		synctest.Wait()
		go func() { answers <- slow.Retry(r.ctx, time.Minute) }()
		synctest.Wait()
		r.ok(r.expect("b", 1).Ack(r.ctx))
		require.Empty(r, answers)
		syncs.Open()
		r.ok(errors.Join(<-answers, <-answers))
	})
}

func TestCancelFindsAJobWhoseRetryIsNotSyncedYet(t *testing.T) {
	bubble(t, func(r *rig) {
		_, syncs := r.onFragileDisk()
		r.options.SyncTimeout = time.Millisecond
		r.startAndRest("a")
		job := r.expect("a", 1)
		r.ok(job.Retry(r.ctx, 0)) // it saves the tables
		job = r.expect("a", 2)
		syncs.Shut()
		require.ErrorIs(r, job.Retry(r.ctx, 0), rocketstore.ErrSyncTimeout)
		time.AfterFunc(100*time.Millisecond, syncs.Open)
		require.ErrorContains(r, r.queue.Cancel(r.ctx, job.ID()), "not synced yet", "the job is not unknown")
		r.ok(r.queue.Cancel(r.ctx, job.ID()))
		r.finished()
	})
}

// The count of an attempt may reach the disk although its sync has failed. A job that was kept back would then lose that attempt.
func TestAJobComesEvenIfTheCountOfItsAttemptIsNotSynced(t *testing.T) {
	inBothOrders(t, func(r *rig) {
		_, syncs := r.onFragileDisk()
		r.options.SyncTimeout = time.Millisecond
		r.startAndRest("a")
		r.expect("a", 1)
		r.kill()
		synctest.Wait()
		syncs.Shut()
		defer syncs.Open()
		r.expect("a", 1)
	})
}

func TestBatchesThatFinishJobsTogetherShareAWriteAndASync(t *testing.T) {
	bubble(t, func(r *rig) {
		_, gate := r.onFragileDisk()
		var writes, syncs atomic.Int64
		r.options.FS = faultfs.Wrap(r.options.FS, func(c faultfs.Call) error {
			switch {
			case !strings.Contains(c.Name, "commitlog"):
			case c.Op == faultfs.Write:
				writes.Add(1)
			case c.Op == faultfs.Sync:
				syncs.Add(1)
			}
			return c.Do()
		})
		r.startAndRest("a", "b", "c", "d", "e", "f")
		jobs := r.receive(6)
		gate.Shut()
		answers := make(chan error, len(jobs))
		for i, job := range jobs {
			go func() { answers <- r.commit(r.resultOf(job)) }()
			synctest.Wait()
			if i == 0 { // the others arrive during its sync
				writes.Store(0)
				syncs.Store(0)
			}
		}
		require.Empty(r, answers)
		gate.Open()
		for range jobs {
			r.ok(<-answers)
		}
		require.EqualValues(r, 1, writes.Load())
		require.EqualValues(r, 1, syncs.Load())
	})
}

func TestAckInOutlastsAKillDespiteAWriteBuffer(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.Sync, r.options.Write, r.options.FlushEvery = rocketstore.SyncInterval, mappedfile.Staged, time.Hour
		r.start("a")
		r.ok(r.store.Sync())
		r.ok(r.commit(r.resultOf(r.expect("a", 1))))
		r.kill()
		require.Empty(r, r.drain())
	})
}

func TestNoWorkerWaitsForTheRestBehindBriskPuts(t *testing.T) {
	bubble(t, func(r *rig) {
		r.startAndRest()
		var handled atomic.Int64
		go func() {
			_ = r.queue.Run(r.ctx, nil, func(context.Context, *workqueue.Job) error {
				handled.Add(1)
				return nil
			})
		}()
		for n := range int64(200) {
			time.Sleep(100 * time.Microsecond)
			r.put(0, "a")
			synctest.Wait()
			require.Equal(r, n+1, handled.Load())
		}
	})
}
