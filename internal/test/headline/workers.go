package main

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// workers is the number of handlers of a plant.
const workers = 16

// plant is a work queue in a store whose puts wait for the disk.
type plant struct {
	store *rocketstore.Store
	queue *workqueue.Queue
}

func withWorkers(work func(context.Context, plant) (float64, error)) func(context.Context, string) (float64, error) {
	return func(ctx context.Context, dir string) (rate float64, err error) {
		var p plant
		if p.store, err = rocketstore.Open(dir, storeOptions(true)); err != nil {
			return 0, err
		}
		if p.queue, err = workqueue.Open(p.store, topic, "workers", nil); err == nil {
			rate, err = work(ctx, p)
		}
		return rate, errors.Join(err, p.store.Abandon())
	}
}

// run lets the workers handle jobs while some producers put them. A body begins with the time of its put.
func (p plant) run(ctx context.Context, producers int, handler func(context.Context, *workqueue.Job) error) error {
	working, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() { stopped <- p.queue.Run(working, &workqueue.RunOptions{Workers: workers}, handler) }()
	_, err := together(producers, func(int) (int, error) {
		m := &message.Message{Topic: topic, Body: make([]byte, small)}
		return repeat(func(int) error {
			binary.BigEndian.PutUint64(m.Body, uint64(time.Now().UnixNano()))
			_, err := p.store.Put(ctx, m)
			return err
		})
	})
	stop()
	return errors.Join(err, <-stopped)
}

// handlerStarts returns one second divided by the median time from the call of a put to its handler, so that more is better here too.
func handlerStarts(ctx context.Context, p plant) (float64, error) {
	var mu sync.Mutex
	var delays []time.Duration
	err := p.run(ctx, 1, func(_ context.Context, job *workqueue.Job) error {
		delay := time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(job.Message.Body))))
		mu.Lock()
		defer mu.Unlock()
		delays = append(delays, delay)
		return nil
	})
	if len(delays) == 0 {
		return 0, errors.Join(err, errors.New("no job has reached a handler"))
	}
	slices.Sort(delays)
	return 1 / delays[len(delays)/2].Seconds(), err
}

// ackIns counts the jobs that batches finish while as many producers as workers put more.
func ackIns(ctx context.Context, p plant) (float64, error) {
	var finished atomic.Int64
	began := time.Now()
	err := p.run(ctx, workers, func(ctx context.Context, job *workqueue.Job) error {
		b := p.store.NewBatch()
		job.AckIn(b)
		_, err := b.Commit(ctx)
		if err == nil {
			finished.Add(1)
		}
		return err
	})
	return rateSince(began, int(finished.Load())), err
}
