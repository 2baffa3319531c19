package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	topic        = "Orders"
	queues       = 4
	small, large = 128, 1024 // bytes of a body
	stored       = 300_000   // messages that the readers find
	batch        = 32        // messages of one read
)

// storeOptions returns the options of a store whose puts wait for the disk, or do not.
func storeOptions(synced bool) *rocketstore.Options {
	if synced {
		return &rocketstore.Options{Sync: rocketstore.SyncGroup}
	}
	return &rocketstore.Options{Sync: rocketstore.SyncInterval}
}

// sender makes messages with a tag and a key.
type sender struct{ message.Message }

func newSender(size int) *sender {
	s := &sender{message.Message{Topic: topic, Body: make([]byte, size)}}
	_, _ = rand.Read(s.Body) // it never fails
	return s
}

func (s *sender) put(ctx context.Context, store *rocketstore.Store, number int) error {
	s.QueueID = int32(number % queues)
	s.Properties = message.Properties("TAGS\x01paid\x02KEYS\x01" + strconv.Itoa(number))
	_, err := store.Put(ctx, &s.Message)
	return err
}

// puts writes into a new store with the default sizes. The time runs until all messages can be read.
type puts struct {
	size, writers int
	synced        bool
}

func (p puts) run(ctx context.Context, dir string) (rate float64, err error) {
	store, err := rocketstore.Open(dir, storeOptions(p.synced))
	if err != nil {
		return 0, err
	}
	began := time.Now()
	n, err := together(p.writers, func(writer int) (int, error) {
		s := newSender(p.size)
		return repeat(func(i int) error { return s.put(ctx, store, i*p.writers+writer) })
	})
	if err == nil {
		err = awaitDispatch(ctx, store)
	}
	return rateSince(began, n), errors.Join(err, store.Abandon())
}

// together runs work in several goroutines, and adds up their counts.
func together(goroutines int, work func(number int) (int, error)) (int, error) {
	var sum atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, goroutines)
	for i := range goroutines {
		all.Go(func() {
			n, err := work(i)
			sum.Add(int64(n))
			errs[i] = err
		})
	}
	all.Wait()
	return int(sum.Load()), errors.Join(errs...)
}

func awaitDispatch(ctx context.Context, store *rocketstore.Store) error {
	_, end := store.Bounds()
	return store.WaitDispatched(ctx, end)
}

// withMessages gives a benchmark a store whose messages are cached and on the disk. It returns its number of operations.
func withMessages(work func(context.Context, *rocketstore.Store) (int, error)) func(context.Context, string) (float64, error) {
	return func(ctx context.Context, dir string) (float64, error) {
		store, err := rocketstore.Open(dir, storeOptions(false))
		if err != nil {
			return 0, err
		}
		if err := fill(ctx, store); err != nil {
			return 0, errors.Join(err, store.Abandon())
		}
		began := time.Now()
		n, err := work(ctx, store)
		return rateSince(began, n), errors.Join(err, store.Abandon())
	}
}

func fill(ctx context.Context, store *rocketstore.Store) error {
	s := newSender(small)
	for i := range stored {
		if err := s.put(ctx, store, i); err != nil {
			return err
		}
	}
	if err := awaitDispatch(ctx, store); err != nil {
		return err
	}
	return store.Checkpoint(ctx)
}

func gets(ctx context.Context, store *rocketstore.Store) (int, error) {
	const inQueue = stored / queues / batch
	n, err := repeat(func(i int) error {
		res, err := store.Get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: int32(i / inQueue % queues), Offset: int64(i % inQueue * batch), Max: batch})
		if err != nil {
			return err
		}
		defer res.Release()
		return expect("records", len(res.Records), batch)
	})
	return n * batch, err
}

func queries(ctx context.Context, store *rocketstore.Store) (int, error) {
	const prime = 7919
	return repeat(func(i int) error {
		found := 0
		for _, err := range store.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: strconv.Itoa(i % stored * prime % stored)}) {
			if err != nil {
				return err
			}
			found++
		}
		return expect("matches", found, 1)
	})
}

// jobs lets some workers receive and acknowledge all messages.
func jobs(ctx context.Context, store *rocketstore.Store) (int, error) {
	const receivers = 4
	q, err := workqueue.Open(store, topic, "workers", nil)
	if err != nil {
		return 0, err
	}
	n, err := together(receivers, func(int) (done int, _ error) {
		for done < stored/receivers {
			received, err := q.Receive(ctx, min(batch, stored/receivers-done))
			for _, job := range received {
				err = errors.Join(err, job.Ack(ctx))
			}
			if err != nil {
				return done, err
			}
			done += len(received)
		}
		return done, nil
	})
	return n, errors.Join(err, q.Close(ctx))
}

// recovery opens a killed store that has lost its queues and its index. The rate is in messages.
func recovery(ctx context.Context, dir string) (float64, error) {
	_, err := withMessages(func(context.Context, *rocketstore.Store) (int, error) { return 0, nil })(ctx, dir)
	for _, name := range []string{"consumequeue", "index"} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
	}
	if err != nil {
		return 0, err
	}
	began := time.Now()
	store, err := rocketstore.Open(dir, storeOptions(false))
	if err != nil {
		return 0, err
	}
	rate := rateSince(began, stored)
	last, _ := store.Queue(topic, queues-1)
	return rate, errors.Join(expect("messages in a queue", int(last.Max), stored/queues), store.Abandon())
}

func expect(what string, got, want int) error {
	if got != want {
		return fmt.Errorf("got %d %s, want %d", got, what, want)
	}
	return nil
}
