package storetest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// stopped returns a context as SIGTERM leaves it.
func stopped(t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

// hookSyncs passes the syncs of files and of mapped ranges to a hook.
func hookSyncs(hook faultfs.Hook) func(*rocketstore.Options) {
	return func(o *rocketstore.Options) {
		o.FS = faultfs.On(faultfs.On(o.FS, faultfs.Sync, hook), faultfs.SyncRange, hook)
	}
}

// takeJobs puts n jobs, and returns their queue with all of them in hand.
func (d *depot) takeJobs(n int) (*workqueue.Queue, []*workqueue.Job) {
	for i := range n {
		d.putWords("Jobs", strconv.Itoa(i))
	}
	q, err := workqueue.Open(d.Store, "Jobs", "g", nil)
	require.NoError(d, err)
	jobs, err := q.Receive(d.Context(), n)
	require.NoError(d, err)
	require.Len(d, jobs, n)
	return q, jobs
}

// jobsAfterRestart opens the closed store, and returns the jobs that come within a minute, with their attempts.
func (d *depot) jobsAfterRestart() string {
	d.open()
	require.False(d, d.Report().Unclean)
	time.Sleep(time.Minute)
	var got []string
	d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
		for _, job := range receive() {
			got = append(got, fmt.Sprintf("%s/%d", job.Message.Body, job.Attempt))
		}
	})
	return strings.Join(got, " ")
}

func TestFinishedJobsAreRecordedWithAnEndedContext(t *testing.T) {
	for _, policy := range []rocketstore.SyncPolicy{rocketstore.SyncInterval, rocketstore.SyncGroup} {
		for _, held := range []time.Duration{0, 2 * time.Second} { // the log knows a job that was held
			inDepot(t, func(o *rocketstore.Options) { o.FS, o.Sync = faultfs.AsDisk(o.FS), policy }, func(d *depot) {
				_, jobs := d.takeJobs(6)
				time.Sleep(held)
				ctx := stopped(d.T)
				require.ErrorIs(d, jobs[0].Reject(ctx), context.Canceled)
				require.NoError(d, jobs[1].Ack(ctx))
				require.NoError(d, jobs[2].Retry(ctx, time.Hour))
				b := d.NewBatch()
				b.Put(&message.Message{Topic: "Results", Body: []byte("done")})
				jobs[3].AckIn(b)
				_, err := b.Commit(ctx)
				require.NoError(d, err)
				require.NoError(d, jobs[4].Ack(d.Context()))
				require.NoError(d, jobs[5].Release(ctx))
				require.NoError(d, d.Close(ctx))

				require.ElementsMatch(d, []string{"0/2", "5/1"}, strings.Fields(d.jobsAfterRestart()))
				require.Equal(d, []string{"done"}, d.arrived("Results"))
			})
		}
	}
}

func TestAContextThatEndsDuringTheSyncDoesNotFailAnAnswer(t *testing.T) {
	var syncs faultfs.Gate
	inDepot(t, func(o *rocketstore.Options) { o.Sync = rocketstore.SyncGroup; hookSyncs(syncs.Pass)(o) }, func(d *depot) {
		_, jobs := d.takeJobs(1)
		require.NoError(d, jobs[0].Extend(d.Context(), time.Hour))
		synctest.Wait()
		syncs.Shut()
		ctx, cancel := context.WithCancel(d.Context())
		answer := make(chan error, 1)
		go func() { answer <- jobs[0].Ack(ctx) }()
		synctest.Wait()
		cancel()
		synctest.Wait()
		waits := len(answer) == 0
		syncs.Open()
		require.NoError(d, <-answer)
		require.True(d, waits)
	})
}

func TestCloseOutlastsItsContextWhileASlowDiskWorks(t *testing.T) {
	var slow atomic.Bool
	delay := func(c faultfs.Call) error {
		if slow.Load() {
			time.Sleep(time.Second)
		}
		return c.Do()
	}
	inDepot(t, func(o *rocketstore.Options) { o.FlushEvery = time.Hour; hookSyncs(delay)(o) }, func(d *depot) {
		for id := range int32(40) {
			d.put(&message.Message{Topic: "T", QueueID: id})
		}
		synctest.Wait()
		slow.Store(true)
		began := time.Now() // the clock is simulated
		require.NoError(d, d.Close(stopped(d.T)))
		require.Greater(d, time.Since(began), 8*grace.Period)
		slow.Store(false)
		d.open()
		require.False(d, d.Report().Unclean)
	})
}

func TestCloseGivesUpOnAHungDiskAndFinishesWhenItIsBack(t *testing.T) {
	var syncs faultfs.Gate
	inDepot(t, func(o *rocketstore.Options) { o.FlushEvery = time.Hour; hookSyncs(syncs.Pass)(o) }, func(d *depot) {
		defer syncs.Open()
		d.putWords("T", "a")
		synctest.Wait()
		syncs.Shut()
		began := time.Now() // the clock is simulated
		err := d.Close(stopped(d.T))
		require.ErrorIs(d, err, context.Canceled)
		require.ErrorContains(d, err, "no progress for 5s")
		require.InDelta(d, grace.Period.Seconds(), time.Since(began).Seconds(), 0.5)
		_, err = rocketstore.Open("", &d.opts)
		require.ErrorIs(d, err, rocketstore.ErrLocked)

		syncs.Open()
		require.NoError(d, d.Close(d.Context()))
		d.open()
		require.False(d, d.Report().Unclean)
	})
}

func TestACloseThatCannotRecordJobsSaysSoEachTime(t *testing.T) {
	var failure atomic.Pointer[error]
	failWrites := func(o *rocketstore.Options) {
		o.Sync = rocketstore.SyncGroup
		o.FS = faultfs.On(o.FS, faultfs.Write, func(c faultfs.Call) error {
			if err := failure.Load(); err != nil && strings.Contains(c.Name, "commitlog") {
				return *err
			}
			return c.Do()
		})
	}
	inDepot(t, failWrites, func(d *depot) {
		_, jobs := d.takeJobs(2)
		require.NoError(d, jobs[1].Ack(d.Context()))
		failure.Store(new(error(syscall.EIO)))
		for range 2 {
			require.ErrorContains(d, d.Close(d.Context()), "work queue Jobs")
		}
	})
}
