package main

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/workqueue"
)

// writeOrdered makes a store with the open jobs of ordered work queues. Each topic has a group of the same name.
func writeOrdered(ctx context.Context, r *recipe, dir string) error {
	var elapsed atomic.Int64
	s, err := rocketstore.Open(filepath.Join(dir, "store"), &rocketstore.Options{
		Dialect: r.dialect, SegmentSize: segmentSize, QueueSegmentSize: 400, NoIndex: true, Now: func() int64 { return writtenAt + elapsed.Load() },
	})
	if err != nil {
		return err
	}
	w := &writer{Store: s}
	retry := func(after time.Duration) func(*workqueue.Job) error {
		return func(j *workqueue.Job) error { return j.Retry(ctx, after) }
	}
	ack := func(j *workqueue.Job) error { w.commit(ctx, j.AckIn); return nil }

	// The job "1" of a closed queue outlives its segment, after its time is over. Up to v0.5.0 it becomes a retry copy.
	w.number(ctx, "Moved", 0, 2)
	w.keep(w.settleInOrder(ctx, "Moved", true, ack, retry(time.Second)))
	elapsed.Add(time.Minute.Milliseconds())
	w.expireAll(ctx)
	w.number(ctx, "Moved", 2, 4)

	w.number(ctx, "Blocked", 0, 4)
	w.keep(w.settleInOrder(ctx, "Blocked", false, ack, retry(time.Hour)))

	// The letter "0" returns while the job "1" blocks the queue.
	w.number(ctx, "Redriven", 0, 3)
	w.keep(w.settleInOrder(ctx, "Redriven", false, func(j *workqueue.Job) error { return j.Reject(ctx) }, retry(time.Hour)))
	_, err = w.ConsumerGroup("Redriven").Redrive(ctx, "Redriven") // the stores of v0.3.0 were written without this line
	w.keep(err)
	if w.err != nil {
		return w.err
	}
	return stop(ctx, r, s)
}

// number puts the numbers from from to to-1.
func (w *writer) number(ctx context.Context, topic string, from, to int) {
	for i := from; i < to; i++ {
		w.put(ctx, topic, 0, strconv.Itoa(i))
	}
}

// settleInOrder opens an ordered queue, and gives one job to each function.
func (w *writer) settleInOrder(ctx context.Context, topic string, closeIt bool, settlers ...func(*workqueue.Job) error) error {
	q, err := workqueue.Open(w.Store, topic, topic, &workqueue.Options{Ordered: true, BrokerName: "broker-a"})
	if err != nil {
		return err
	}
	w.keep(w.settle(ctx, q, settlers...))
	if closeIt {
		return q.Close(ctx)
	}
	return nil
}

// settle gives the next job to each function.
func (w *writer) settle(ctx context.Context, q *workqueue.Queue, settlers ...func(*workqueue.Job) error) error {
	for _, settle := range settlers {
		jobs, err := q.Receive(ctx, 1)
		if err != nil {
			return err
		}
		w.keep(settle(jobs[0]))
	}
	return nil
}

// expireAll lets retention delete all that the log has now.
func (w *writer) expireAll(ctx context.Context) {
	_, end := w.Bounds()
	for range 3 {
		w.put(ctx, "Filler", 0, string(make([]byte, segmentSize/2)))
	}
	_, err := w.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
	w.keep(err)
	if start, _ := w.Bounds(); start < end {
		w.keep(errors.New("retention has kept the segment of a job"))
	}
}
