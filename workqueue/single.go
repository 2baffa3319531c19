package workqueue

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
)

// ID names a job from its put to its end. [Queue.Put] returns it. After any other put, it is the QueueID of the message and the
// QueueOffset of the result. The Offset of a timed job is negative. Only a message with a delay level gets its id when it arrives.
//
// A retry or a dead letter that does not name its original has the QueueID -1, and an Offset that no other job has. RocketMQ makes
// such copies.
type ID struct {
	QueueID int32
	Offset  int64
}

// String returns the form QUEUE:OFFSET, which [ParseID] reads.
func (id ID) String() string { return jobid.ID(id).String() }

// ParseID reads a text of [ID.String].
func ParseID(text string) (ID, error) {
	id, ok := jobid.Parse(text)
	if !ok {
		return ID{}, fmt.Errorf("invalid job id %.40q: want QUEUE:OFFSET, such as 0:17", text)
	}
	return ID(id), nil
}

// Get returns a job in any [State]. It knows a finished or cancelled one for as long as the store has its message. Any other id gives
// [rocketstore.ErrNotFound].
//
// Get and [Queue.Find] use indexes in memory. The first call that needs one reads the jobs that it covers.
func (q *Queue) Get(ctx context.Context, id ID) (Info, error) {
	job, err := admin.Get(ctx, q.core, jobid.ID(id))
	if err != nil {
		return Info{}, fmt.Errorf("get job %v: %w", id, err)
	}
	return q.infoOf(job), nil
}

// Find returns the unfinished job of a name, or [rocketstore.ErrNotFound]. If a replaced job still runs, it returns the new one.
func (q *Queue) Find(ctx context.Context, name string) (Info, error) {
	if len(name) > maxName {
		return Info{}, fmt.Errorf("find job %.100q: no name has %d bytes: %w", name, len(name), rocketstore.ErrNotFound)
	}
	job, err := admin.Find(ctx, q.core, name)
	if err != nil {
		return Info{}, fmt.Errorf("find job %.100q: %w", name, err)
	}
	return q.infoOf(job), nil
}

// Wait is [Queue.Get] that returns once the job is Finished or Dead.
func (q *Queue) Wait(ctx context.Context, id ID) (Info, error) {
	job, err := admin.Wait(ctx, q.core, jobid.ID(id), time.Second)
	if err != nil {
		return Info{}, fmt.Errorf("wait for job %v: %w", id, err)
	}
	return q.infoOf(job), nil
}

// Cancel ends a job in any [State], and unlike [Job.Reject] makes no dead letter. The change is atomic, and durable when Cancel
// returns. An unknown or finished job gives [rocketstore.ErrNotFound]. A rewind of the group brings a cancelled job back, like a
// finished one.
//
// A scheduled job never reaches the topic. Once a job has arrived, only this group passes over it.
//
// If a worker has the job, its answer gives [ErrExpired], and the context of a handler of [Queue.Run] ends. The next job of its key
// waits until that handler returns. Without Run, it waits for the answer, or until the invisible time is over. [Queue.Resume] refuses
// its receipt, and is no answer.
func (q *Queue) Cancel(ctx context.Context, id ID) error {
	if err := admin.Cancel(ctx, q.core, jobid.ID(id)); err != nil {
		return fmt.Errorf("cancel job %v: %w", id, err)
	}
	return nil
}

// RetryNow lets a job that is [Retrying] come at once. A [Dead] job comes again with the attempt 1, as the last of its key. The
// change is atomic, and durable when RetryNow returns.
//
// An unknown or finished job gives [rocketstore.ErrNotFound]. One that is only [Scheduled], [Unread] or [Running] gives [ErrNotWaiting].
func (q *Queue) RetryNow(ctx context.Context, id ID) error {
	if err := admin.RetryNow(ctx, q.core, jobid.ID(id)); err != nil {
		return fmt.Errorf("retry job %v: %w", id, err)
	}
	return nil
}
