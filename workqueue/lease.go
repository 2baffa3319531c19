package workqueue

import (
	"cmp"
	"context"
	"strings"
	"time"
)

// LeaseOptions configure [Queue.Lease]. The zero value, and nil, mean the defaults below.
type LeaseOptions struct {
	// Invisible is how long the client has for the jobs. Default: that of [Options].
	Invisible time.Duration
	// SameKey lets an ordered queue return several jobs of one key, in their order. The key goes on once each of them is settled or out of
	// time. Those without an acknowledgement then come again together.
	SameKey bool
	// NoWait returns no jobs and nil if none can start now, like [Queue.TryReceive].
	NoWait bool
}

// Lease is [Queue.Receive] for a server that passes jobs on to its clients. The lease is on the disk when the call returns, under any
// sync policy. So the jobs stay invisible, and their receipts work, after a crash and a change of leader. Concurrent calls share a sync.
// After an error the jobs come again at once, and have used no attempt.
func (q *Queue) Lease(ctx context.Context, n int, o *LeaseOptions) ([]*Job, error) {
	o = cmp.Or(o, &LeaseOptions{})
	if err := checkDuration("Invisible", o.Invisible); err != nil {
		return nil, err
	}
	request := q.request
	request.Invisible = cmp.Or(o.Invisible, request.Invisible)
	request.Durable, request.InRuns = true, o.SameKey
	if o.NoWait {
		return q.tryReceive(ctx, request, n)
	}
	return q.receive(ctx, request, n)
}

// Ack finishes the job that has a receipt, and is durable when it returns nil, under any sync policy. Unlike [Job.Ack], it also accepts a
// receipt whose time is over, unless the job was handed out again or is dead. Any other text gives [ErrExpired], and so does a second call.
//
// After a Release, a Postpone or a crash, the next receipt may have the same Attempt. Once its time is over too, Ack may accept either.
func (q *Queue) Ack(ctx context.Context, receipt string) error { return q.core.AckTicket(ctx, receipt) }

// Resume returns the job that has a receipt, unlike [rocketstore.ConsumerGroup.Resume], which ends a pause. It works while the
// job's invisible time runs and it is not settled. That also works after the queue or the store was closed and opened again. After
// a crash or a change of leader, it works if the job was recorded. Resume changes nothing.
//
// Any other text gives [ErrExpired], so a receipt may come straight from a client. It is no secret: a client can guess that of another.
func (q *Queue) Resume(ctx context.Context, receipt string) (*Job, error) {
	d, err := q.core.Resume(ctx, receipt)
	if err != nil {
		return nil, err
	}
	job := new(Job)
	job.set(d, strings.Clone(receipt))
	return job, nil
}
