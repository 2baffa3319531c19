package workqueue

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/message"
)

// Job is one attempt at a message. Ack, AckIn, Fail, Retry, Postpone, Release or Reject settles it; after that its methods
// return [ErrExpired].
//
// After any other error the job is still open. As with a put, the call may have taken effect if only the wait for the disk
// failed, or if a group reports replicated.ErrUnknownOutcome.
//
// Extend and Reject fail once ctx has ended. The other answers and a batch with AckIn still work then, so a worker can finish its job
// after SIGTERM. They give up after five seconds in which the store has made no progress.
type Job struct {
	// Message is the worker's own copy. It names the queue's topic in every attempt.
	Message *message.Message
	// Name is that of [PutOptions], or "".
	Name string
	// Attempt counts from 1.
	Attempt int
	// LastError is the text that the last [Job.Fail] has given, or "". Other answers, timeouts and redrives leave it as it is.
	// A job of a dead-letter topic begins with the text that the letter has.
	LastError string
	// Receipt names this attempt for [Queue.Resume]. It has only letters, digits, "-" and "_". Its form may change with the release.
	Receipt string
	// Offset is the queue offset of the original message in the queue Message.QueueID, and StoreTime is when that was stored.
	// A retry that RocketMQ or an earlier release has made has the Offset -1, and the time of its first attempt.
	Offset    int64
	StoreTime time.Time

	id      ID
	lease   jobs.Lease
	message message.Message
}

// set makes j the job of a delivery.
func (j *Job) set(d *jobs.Delivery, receipt string) {
	original, name := d.Identify()
	j.Name = name
	j.id, j.lease, j.message = ID(original.ID()), d.Lease, d.Message
	j.Message, j.Attempt, j.LastError, j.Receipt = &j.message, d.Attempt, d.LastError, receipt
	j.Offset, j.StoreTime = original.Offset, time.UnixMilli(original.StoreTime)
}

// ID returns the id that the job has had since its put.
func (j *Job) ID() ID { return j.id }

// Ack finishes the job. A crash within the next second may still repeat it; [Job.AckIn] prevents that, and so does a later
// [rocketstore.Store.Sync].
func (j *Job) Ack(ctx context.Context) error { return j.lease.Ack(ctx) }

// AckIn makes a batch of the same store finish the job, so that the job's results are stored exactly once. If the receipt has
// ended by then, Commit fails with [ErrExpired]. The job stays open until the batch is stored.
func (j *Job) AckIn(b *rocketstore.Batch) { j.lease.AckIn(b) }

// Retry gives the job back and uses an attempt, unlike [Job.Postpone] and [Job.Release]. It comes again after the given time, or
// at once if that is not positive. After its last attempt it becomes a dead letter at once.
func (j *Job) Retry(ctx context.Context, after time.Duration) error { return j.Fail(ctx, nil, after) }

// Fail is Retry that keeps the text of cause as the job's LastError, also in its dead letter. The text is cut to 1,024 bytes,
// or to 128 while a limit on size refuses puts.
// Invalid UTF-8 becomes U+FFFD, and so do control characters other than tabs and line ends. A message that leaves no room for the
// text in its copy loses it.
func (j *Job) Fail(ctx context.Context, cause error, after time.Duration) error {
	after = max(0, after)
	if err := checkDuration("the time until the retry", after); err != nil {
		return err
	}
	return j.lease.Retry(ctx, after, cause)
}

// Postpone gives the job back to come again after d, without using an attempt. Use it at a rate limit, for example. The job keeps
// its key back meanwhile. Without a positive d, it is Release.
func (j *Job) Postpone(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return j.Release(ctx)
	}
	if err := checkDuration("the time until the job comes again", d); err != nil {
		return err
	}
	return j.lease.Postpone(ctx, d)
}

// Release gives the job back to come again at once, without using an attempt. It takes turns with the other jobs. Use it for a job
// that a shutdown has interrupted, and Postpone for one that cannot start yet.
func (j *Job) Release(ctx context.Context) error { return j.lease.Release(ctx) }

// Extend makes the invisible time end d from now. The attempt and the receipt stay the same. With 0, the job is out of time at once.
func (j *Job) Extend(ctx context.Context, d time.Duration) error {
	if err := checkDuration("the new invisible time", d); err != nil {
		return err
	}
	return j.lease.Extend(ctx, d)
}

// Reject moves the job to the dead letters, in queue 0 of the topic "%DLQ%" + group. It fails once ctx has ended, because the
// stop itself may have made the handler fail.
func (j *Job) Reject(ctx context.Context) error { return j.lease.Reject(ctx) }

// RejectFor is Reject that keeps the text of cause in the dead letter, as [Job.Fail] does.
func (j *Job) RejectFor(ctx context.Context, cause error) error { return j.lease.RejectFor(ctx, cause) }
