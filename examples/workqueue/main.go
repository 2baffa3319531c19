// Workqueue shows workers that share a work queue. A job that fails comes again a moment later, and becomes a dead letter after
// three attempts. The result of a job is stored exactly once, together with its acknowledgement.
//
// The store is in memory here. In production, give Open a directory instead.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const (
	jobTopic    = "Jobs"
	resultTopic = "Results"
	workGroup   = "workers"
	deadTopic   = "%DLQ%" + workGroup
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) (err error) {
	store, err := rocketstore.Open("", &rocketstore.Options{
		FS: memfs.New(), NoIndex: true, Retention: rocketstore.Retention{MaxDisk: 16 << 20},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close(ctx)) }() // it closes the queue too

	jobs := store.NewBatch() // on a disk, its messages share one sync
	for _, name := range []string{"easy", "flaky", "broken"} {
		jobs.Put(&message.Message{Topic: jobTopic, Body: []byte(name)})
	}
	if _, err := jobs.Commit(ctx); err != nil {
		return err
	}
	queue, err := workqueue.Open(store, jobTopic, workGroup, &workqueue.Options{MaxAttempts: 3})
	if err != nil {
		return err
	}

	working, stop := context.WithTimeout(ctx, 2*time.Minute)
	defer stop()
	reported := make(chan error, 1)
	go func() {
		reported <- report(working, store)
		stop()
	}()
	options := &workqueue.RunOptions{Workers: 4, Backoff: func(int) time.Duration { return 100 * time.Millisecond }}
	err = queue.Run(working, options, func(ctx context.Context, job *workqueue.Job) error { return work(ctx, store, job) })
	return errors.Join(err, <-reported)
}

// work stands for your own code.
func work(ctx context.Context, store *rocketstore.Store, job *workqueue.Job) error {
	name := string(job.Message.Body)
	if name == "broken" || name == "flaky" && job.Attempt == 1 {
		return errors.New("the printer has no paper")
	}
	batch := store.NewBatch()
	batch.Put(&message.Message{Topic: resultTopic, Body: fmt.Appendf(nil, "%s: done at try %d", name, job.Attempt)})
	job.AckIn(batch)
	_, err := batch.Commit(ctx)
	return err
}

// report waits for two results and one dead letter.
func report(ctx context.Context, store *rocketstore.Store) error {
	for result, err := range store.Tail(ctx, resultTopic, 0, rocketstore.FromOldest) {
		if err != nil {
			return err
		}
		fmt.Printf("%s\n", result.Body)
		if result.QueueOffset == 1 {
			break
		}
	}
	alerts, err := workqueue.Open(store, deadTopic, "alerts", nil)
	if err != nil {
		return err
	}
	dead, err := alerts.Receive(ctx, 1)
	if err != nil {
		return err
	}
	fmt.Printf("%s: dead letter after %d tries: %s\n", dead[0].Message.Body, dead[0].Message.ReconsumeTimes, dead[0].LastError)
	return dead[0].Ack(ctx)
}
