package workqueue_test

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const workers = 16

// fill returns a store with n messages. describe completes each.
func fill(tb testing.TB, n, size int, describe func(i int, m *message.Message)) *rocketstore.Store {
	store, err := rocketstore.Open(tb.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 16 << 20, NoIndex: true})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, store.Close(context.Background())) })
	m := &message.Message{Topic: topic, Body: make([]byte, size)}
	for i := 0; i < n && err == nil; i++ {
		describe(i, m)
		_, err = store.Put(tb.Context(), m)
	}
	require.NoError(tb, errors.Join(err, store.Checkpoint(tb.Context())))
	return store
}

func work(tb testing.TB, store *rocketstore.Store, o workqueue.Options) *workqueue.Queue {
	o.Invisible = time.Hour
	q, err := workqueue.Open(store, topic, group, &o)
	require.NoError(tb, err)
	return q
}

func inQueues(n int) func(int, *message.Message) {
	return func(i int, m *message.Message) { m.QueueID = int32(i % n) }
}

// backlog opens a work queue with n messages in four queues.
func backlog(tb testing.TB, n, size int) *workqueue.Queue {
	return work(tb, fill(tb, n, size, inQueues(4)), workqueue.Options{})
}

// finish lets the workers receive and acknowledge n jobs.
func finish(tb testing.TB, q *workqueue.Queue, n, atOnce int) {
	ctx, results := tb.Context(), make(chan error)
	for i := range workers {
		go func() {
			var jobs []*workqueue.Job
			var err error
			for left := (n + i) / workers; left > 0 && err == nil; left -= len(jobs) {
				jobs, err = q.Receive(ctx, min(left, atOnce))
				for _, job := range jobs {
					err = errors.Join(err, job.Ack(ctx))
				}
			}
			results <- err
		}()
	}
	for range workers {
		require.NoError(tb, <-results)
	}
}

func BenchmarkReceiveAndAck(b *testing.B) {
	for _, atOnce := range []int{1, 32} {
		b.Run(strconv.Itoa(atOnce), func(b *testing.B) {
			q := backlog(b, b.N, 1024)
			b.ReportAllocs()
			b.ResetTimer()
			finish(b, q, b.N, atOnce)
		})
	}
}

func BenchmarkAckIn(b *testing.B) {
	store := fill(b, b.N, 1024, inQueues(4))
	q, result := work(b, store, workqueue.Options{}), &message.Message{Topic: "Results"}
	b.ReportAllocs()
	b.ResetTimer()
	for range b.N {
		jobs, err := q.Receive(b.Context(), 1)
		require.NoError(b, err)
		batch := store.NewBatch()
		batch.Put(result)
		jobs[0].AckIn(batch)
		_, err = batch.Commit(b.Context())
		require.NoError(b, err)
	}
}

// Compare it with BenchmarkReceiveAndAck/1.
func BenchmarkRun(b *testing.B) {
	q := backlog(b, b.N, 1024)
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var handled atomic.Int64
	b.ReportAllocs()
	b.ResetTimer()
	require.NoError(b, q.Run(ctx, &workqueue.RunOptions{Workers: workers}, func(context.Context, *workqueue.Job) error {
		if n := handled.Add(1); n == int64(b.N) {
			stop()
		}
		return nil
	}))
}

func BenchmarkOrdered(b *testing.B) {
	for _, queues := range []int{1, 4, 100} {
		b.Run("queues="+strconv.Itoa(queues), func(b *testing.B) {
			q := work(b, fill(b, b.N, 1024, inQueues(queues)), workqueue.Options{Ordered: true})
			b.ReportAllocs()
			b.ResetTimer()
			finish(b, q, b.N, 1)
		})
	}
}

// The time is that for a put and its job, one at a time.
func BenchmarkBesideIdleQueues(b *testing.B) {
	for _, queues := range []int{100, 10_000} {
		b.Run("queues="+strconv.Itoa(queues), func(b *testing.B) {
			store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 8 << 20, QueueSegmentSize: 4000, NoIndex: true})
			require.NoError(b, err)
			defer func() { require.NoError(b, store.Abandon()) }()
			q, m := work(b, store, workqueue.Options{Ordered: true}), &message.Message{Topic: topic}
			putAndFinish := func() {
				m.QueueID = (m.QueueID + 7919) % int32(queues)
				_, err := store.Put(b.Context(), m)
				require.NoError(b, err)
				jobs, err := q.Receive(b.Context(), 1)
				require.NoError(b, err)
				require.NoError(b, jobs[0].Ack(b.Context()))
			}
			for range queues {
				putAndFinish()
			}
			for b.Loop() {
				putAndFinish()
			}
		})
	}
}

const blockedMessages = 100_000

// withBlockedKey returns a store with one queue. It has n messages of 10,000 keys, and among them those of one more key.
// That key's message comes first.
func withBlockedKey(tb testing.TB, n, size int) *rocketstore.Store {
	total, blocked := n+blockedMessages+1, 0
	return fill(tb, total, size, func(i int, m *message.Message) {
		key := "customer-" + strconv.Itoa((i-blocked)%10_000)
		if blocked*total <= i*(blockedMessages+1) {
			key = "blocked"
			blocked++
		}
		require.NoError(tb, m.SetOrderKey(key))
	})
}

// The time is that for one job of the other keys, beside one blocked key with 100,000 messages. Use -benchtime 1000000x.
func BenchmarkOrderByKey(b *testing.B) {
	for name, o := range map[string]workqueue.Options{"order=none": {}, "order=key": {OrderByKey: true}} {
		b.Run(name, func(b *testing.B) {
			q := work(b, withBlockedKey(b, b.N, 1024), o)
			blocker, err := q.Receive(b.Context(), 1)
			require.NoError(b, err)
			require.NoError(b, blocker[0].Retry(b.Context(), time.Hour))
			b.ReportAllocs()
			b.ResetTimer()
			finish(b, q, b.N, 1)
		})
	}
}

func TestAStuckJobHoldsUpNoOtherAndTakesNoMemory(t *testing.T) {
	longtest.Only(t)
	const n = 100_000
	q := backlog(t, n+1, 1)
	stuck, err := q.Receive(t.Context(), 1)
	require.NoError(t, err)
	before := heap()
	finish(t, q, n, 8)
	require.Less(t, heap()-before, int64(16*n))
	require.NoError(t, stuck[0].Ack(t.Context()))
}

func heap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // for the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestAWaitingMessageTakesLittleMemoryAndAFinishedOneNone(t *testing.T) {
	longtest.Only(t)
	const others = 50_000
	ctx, store := t.Context(), withBlockedKey(t, others, 1)
	before := heap()
	q := work(t, store, workqueue.Options{OrderByKey: true})
	blocker, err := q.Receive(ctx, 1)
	require.NoError(t, err)
	finish(t, q, others, 1)
	isPassed := func() bool { return (*assembly.Store)(store).GroupOffsets(topic, group)[0] > others+blockedMessages-10 }
	require.Eventually(t, isPassed, time.Minute, 100*time.Millisecond)
	require.NoError(t, store.Checkpoint(ctx))
	each := (heap() - before) / blockedMessages
	t.Logf("a waiting message takes %d bytes", each)
	require.LessOrEqual(t, each, int64(200))

	require.NoError(t, blocker[0].Ack(ctx))
	began := time.Now()
	finish(t, q, blockedMessages, 1)
	t.Logf("a job of the key that was blocked takes %v", time.Since(began)/blockedMessages)
	require.Eventually(t, func() bool { return heap()-before < 20*blockedMessages }, time.Minute, 100*time.Millisecond)
}
