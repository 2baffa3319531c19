package workqueue_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	topic       = "Orders"
	group       = "kitchen"
	retryTopic  = "%RETRY%kitchen_Orders"
	deadLetters = "%DLQ%kitchen"
	reviveTopic = "rmq_sys_REVIVE_LOG_DefaultCluster"
	segment     = 64 << 10
)

// rig is a store in memory with one work queue. It runs in a bubble of synctest, so waiting costs no time.
type rig struct {
	*testing.T
	ctx     context.Context
	dir     string
	disk    *memfs.FS
	options rocketstore.Options
	rules   workqueue.Options
	store   *rocketstore.Store
	queue   *workqueue.Queue
	ahead   atomic.Int64 // of the store's clock, ms
	forces  bool         // expire takes unread jobs too

	mu  sync.Mutex
	log strings.Builder
}

func bubble(t *testing.T, test func(r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, ctx: t.Context(), disk: memfs.New()}
		r.options = rocketstore.Options{
			FS: r.disk, SegmentSize: segment, QueueSegmentSize: 20_000, NoIndex: true, Now: r.now, Logger: slog.New(slog.NewTextHandler(r, nil)),
		}
		defer func() {
			if r.store != nil {
				_ = r.store.Abandon()
			}
			if t.Failed() {
				t.Log(r.logged())
			}
		}()
		test(r)
	})
}

// inBothOrders runs a test with and without Ordered.
func inBothOrders(t *testing.T, test func(r *rig)) {
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(r *rig) {
				r.rules.Ordered = ordered
				test(r)
			})
		})
	}
}

func (r *rig) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.Write(b)
}

func (r *rig) logged() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.String()
}

func (r *rig) now() int64           { return time.Now().UnixMilli() + r.ahead.Load() }
func (r *rig) jump(d time.Duration) { r.ahead.Add(d.Milliseconds()) }

func (r *rig) ok(err error) {
	r.Helper()
	require.NoError(r, err)
}

func (r *rig) openStore() {
	r.Helper()
	var err error
	r.store, err = rocketstore.Open(r.dir, &r.options)
	r.ok(err)
}

func (r *rig) openQueue(topic, group string) {
	r.Helper()
	var err error
	r.queue, err = workqueue.Open(r.store, topic, group, &r.rules)
	r.ok(err)
}

// start opens the store and the queue, and puts messages.
func (r *rig) start(bodies ...string) {
	r.Helper()
	r.openStore()
	r.openQueue(topic, group)
	r.put(0, bodies...)
}

func (r *rig) kill() {
	r.Helper()
	r.ok(r.store.Abandon())
	r.start()
}

func (r *rig) restart() {
	r.Helper()
	r.ok(r.store.Close(r.ctx))
	r.start()
}

func (r *rig) put(queue int32, bodies ...string) {
	r.Helper()
	for _, body := range bodies {
		r.send(&message.Message{Topic: topic, QueueID: queue, Body: []byte(body)})
	}
}

func (r *rig) send(m *message.Message) rocketstore.PutResult {
	r.Helper()
	res, err := r.store.Put(r.ctx, m)
	r.ok(err)
	return res
}

// receive returns nothing if no job comes within a moment.
func (r *rig) receive(n int) []*workqueue.Job {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, 100*time.Millisecond)
	defer cancel()
	jobs, err := r.queue.Receive(ctx, n)
	if err != nil {
		require.ErrorIs(r, err, context.DeadlineExceeded)
	}
	return jobs
}

func (r *rig) expect(body string, attempt int) *workqueue.Job {
	r.Helper()
	jobs := r.receive(1)
	require.Len(r, jobs, 1)
	require.Equal(r, body, string(jobs[0].Message.Body))
	require.Equal(r, attempt, jobs[0].Attempt)
	return jobs[0]
}

// drain acknowledges all jobs that come, and returns their bodies.
func (r *rig) drain() (bodies []string) {
	r.Helper()
	for jobs := r.receive(32); len(jobs) > 0; jobs = r.receive(32) {
		for _, job := range jobs {
			bodies = append(bodies, string(job.Message.Body))
			r.ok(job.Ack(r.ctx))
		}
	}
	return bodies
}

// finished checks that no job comes, now or after a restart a year later.
func (r *rig) finished() {
	r.Helper()
	require.Empty(r, r.drain())
	r.jump(365 * 24 * time.Hour)
	r.restart()
	require.Empty(r, r.drain())
	require.Zero(r, r.store.Stats().Jobs)
}

func (r *rig) bodies(topic string) (all []string) {
	r.Helper()
	for record, err := range r.store.Messages(topic, 0, 0) {
		r.ok(err)
		all = append(all, string(record.Body))
	}
	return all
}

// expire fills some segments, and then deletes all that it can.
func (r *rig) expire() rocketstore.Expired {
	r.Helper()
	for range 3 {
		r.send(&message.Message{Topic: "Filler", Body: make([]byte, segment/2)})
	}
	planned, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1, Force: r.forces, DryRun: true})
	r.ok(err)
	done, err := r.store.Expire(r.ctx, rocketstore.ExpireOptions{MaxBytes: 1, Force: r.forces})
	r.ok(err)
	require.Equal(r, planned.Kept.Jobs, done.Kept.Jobs)
	return done
}

func (r *rig) resultOf(job *workqueue.Job) *rocketstore.Batch {
	b := r.store.NewBatch()
	job.AckIn(b)
	b.Put(&message.Message{Topic: "Results", Body: job.Message.Body})
	return b
}

func (r *rig) commit(b *rocketstore.Batch) error {
	_, err := b.Commit(r.ctx)
	return err
}
