package main

import (
	"context"
	"path/filepath"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/workqueue"
)

// writeOutlived makes a store with jobs and a dead letter that have outlived their segments. v0.5.0 has parked the jobs in their retry
// topics, and has written the letter again. Each topic has a group of the same name.
func writeOutlived(ctx context.Context, r *recipe, dir string) error {
	s, err := rocketstore.Open(filepath.Join(dir, "store"), &rocketstore.Options{
		Dialect: r.dialect, SegmentSize: segmentSize, QueueSegmentSize: 400, NoIndex: true, Now: func() int64 { return writtenAt },
		Retention: rocketstore.Retention{RefuseWhenFull: true},
	})
	if err != nil {
		return err
	}
	w := &writer{Store: s}
	retry := func(j *workqueue.Job) error { return j.Retry(ctx, time.Hour) }

	w.number(ctx, "Plain", 0, 3)
	q, err := workqueue.Open(s, "Plain", "Plain", &workqueue.Options{Invisible: time.Hour, BrokerName: "broker-a"})
	if err != nil {
		return err
	}
	var receipt string
	hold := func(j *workqueue.Job) error { receipt = j.Receipt; return nil }
	w.keep(w.settle(ctx, q, hold, retry, func(j *workqueue.Job) error { return j.Reject(ctx) }))

	w.number(ctx, "Blocked", 0, 3)
	w.keep(w.settleInOrder(ctx, "Blocked", false, retry))

	time.Sleep(time.Second) // for the offsets
	w.expireAll(ctx)
	w.put(ctx, "Receipts", 0, receipt)
	if w.err != nil {
		return w.err
	}
	return stop(ctx, r, s)
}
