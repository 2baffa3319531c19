package workqueue

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/message"
)

// Job is one attempt at a message. Ack, AckIn, Retry, Release or Reject settles it; after that its methods return [ErrExpired].
//
// After any other error the job is still open. As with a put, the call may have taken effect if only the wait for the disk
// failed, or if a group reports replicated.ErrUnknownOutcome.
//
// Ack, Retry, Release and a batch with AckIn work even if ctx has ended, so a worker can finish its job after SIGTERM. They then give
// up after five seconds in which the store has made no progress. Extend and Reject fail with the error of ctx.
type Job struct {
	// Message is the worker's own copy. It names the queue's topic in every attempt.
	Message *message.Message
	// Attempt counts from 1.
	Attempt int
	// Receipt names this attempt, for example in logs. Its form may change.
	Receipt string
	// Offset is the queue offset of the original message in the queue Message.QueueID, and StoreTime is when that was stored.
	// A retry that RocketMQ or an earlier release has made has the Offset -1, and the time of its first attempt.
	Offset    int64
	StoreTime time.Time

	lease   jobs.Lease
	message message.Message
}

// Ack finishes the job. A crash within the next second may still repeat it; [Job.AckIn] prevents that.
func (j *Job) Ack(ctx context.Context) error { return j.lease.Ack(ctx) }

// AckIn makes a batch of the same store finish the job, so that the job's results are stored exactly once. If the receipt has
// ended by then, Commit fails with [ErrExpired]. The job stays open until the batch is stored.
func (j *Job) AckIn(b *rocketstore.Batch) { j.lease.AckIn(b) }

// Retry gives the job back. It comes again after the given time, or at once if that is not positive. After its last attempt it
// becomes a dead letter at once.
func (j *Job) Retry(ctx context.Context, after time.Duration) error {
	after = max(0, after)
	if err := checkDuration("the time until the retry", after); err != nil {
		return err
	}
	return j.lease.Retry(ctx, after)
}

// Release gives the job back without using an attempt. It comes again at once. Use it for a job that a shutdown has interrupted.
func (j *Job) Release(ctx context.Context) error { return j.lease.Release(ctx) }

// Extend makes the invisible time end d from now. The attempt and the receipt stay the same.
func (j *Job) Extend(ctx context.Context, d time.Duration) error {
	if err := checkDuration("the new invisible time", d); err != nil {
		return err
	}
	return j.lease.Extend(ctx, d)
}

// Reject moves the job to the dead letters, in queue 0 of the topic "%DLQ%" + group. It fails once ctx has ended, because the
// stop itself may have made the handler fail.
func (j *Job) Reject(ctx context.Context) error { return j.lease.Reject(ctx) }
