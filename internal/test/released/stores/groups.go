package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
)

// resets moves two groups to the last of four jobs. One skips a held job, a retry and an unread job. The other had finished all four.
func (w *writer) resets(ctx context.Context, round string, elapsed *atomic.Int64) error {
	topic := "Resets" + round
	for _, body := range []string{"held", "retried", "unread"} {
		w.put(ctx, topic, 0, body)
	}
	target := time.UnixMilli(writtenAt + elapsed.Add(1000))
	w.put(ctx, topic, 0, "after")

	jobs, err := w.receive(ctx, topic, "skipped"+round, 2)
	if err != nil {
		return err
	}
	w.keep(jobs[1].Retry(ctx, time.Hour))
	w.keep(w.ConsumerGroup("skipped"+round).Reset(ctx, topic, target))

	jobs, err = w.receive(ctx, topic, "rewound"+round, 4)
	if err != nil {
		return err
	}
	for _, job := range jobs {
		w.commit(ctx, job.AckIn)
	}
	return w.ConsumerGroup("rewound"+round).Reset(ctx, topic, target)
}

// redrive leaves a dead letter that was given back to its group, and one that was not.
func (w *writer) redrive(ctx context.Context, round string) error {
	topic, group := "Letters"+round, "redriven"+round
	w.put(ctx, topic, 0, "redriven")
	w.put(ctx, topic, 0, "dead")
	jobs, err := w.receive(ctx, topic, group, 2)
	if err != nil {
		return err
	}
	w.keep(jobs[0].Reject(ctx))
	_, err = w.ConsumerGroup(group).Redrive(ctx, topic)
	w.keep(err)
	return jobs[1].Reject(ctx)
}

// groups leaves a paused group, a group with a rate, and a group that was deleted after it had read everything.
func (w *writer) groups(ctx context.Context, round string) {
	topic := "News" + round
	w.put(ctx, topic, 0, "first")
	w.put(ctx, topic, 0, "second")
	for _, group := range []string{"paused", "slowed"} { // the stores up to v0.5.0 were written without these offsets
		w.SetConsumerOffset(topic, group+round, 0, 0)
	}
	w.keep(w.ConsumerGroup("paused" + round).Pause(ctx))
	w.keep(w.ConsumerGroup("slowed"+round).SetRate(ctx, 2.5))
	w.commit(ctx, func(b *rocketstore.Batch) { b.SetOffset(topic, "deleted"+round, 0, 2) })
	w.keep(w.ConsumerGroup("deleted" + round).Delete(ctx))
}
