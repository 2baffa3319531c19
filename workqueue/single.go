package workqueue

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
)

// ID names a job by its original message: the QueueID of the message, and the QueueOffset in the result of its put. A timed or delayed
// message gets its id when it arrives in the topic; until then, [rocketstore.Store.CancelTimer] ends a timed one.
//
// A retry or a dead letter that does not name its original has the QueueID -1, and an Offset that no other job has. RocketMQ makes
// such copies.
type ID struct {
	QueueID int32
	Offset  int64
}

// String returns the form QUEUE:OFFSET, which [ParseID] reads.
func (id ID) String() string { return backlog.ID(id).String() }

// ParseID reads a text of [ID.String].
func ParseID(text string) (ID, error) {
	first, second, _ := strings.Cut(text, ":")
	queueID, err1 := strconv.ParseInt(first, 10, 32)
	offset, err2 := strconv.ParseInt(second, 10, 64)
	if err1 != nil || err2 != nil {
		return ID{}, fmt.Errorf("invalid job id %.40q: want QUEUE:OFFSET, such as 0:17", text)
	}
	return ID{int32(queueID), offset}, nil
}

// Cancel ends a job in any [State], and unlike [Job.Reject] makes no dead letter. The change is atomic, and durable when Cancel
// returns. An unknown or finished job gives [rocketstore.ErrNotFound]. A rewind of the group brings a cancelled job back, like a
// finished one.
//
// If a worker has the job, its answer gives [ErrExpired], and the context of a handler of [Queue.Run] ends. The next job of its key
// waits until that handler returns. Without Run, it waits for the answer, or until the invisible time is over. [Queue.Resume] refuses
// its receipt, and is no answer.
func (q *Queue) Cancel(ctx context.Context, id ID) error {
	if err := admin.Cancel(ctx, q.core, backlog.ID(id)); err != nil {
		return fmt.Errorf("cancel job %v: %w", id, err)
	}
	return nil
}

// RetryNow lets a job that is [Retrying] come at once. A [Dead] job comes again with the attempt 1, as the last of its key. The
// change is atomic, and durable when RetryNow returns.
//
// An unknown or finished job gives [rocketstore.ErrNotFound]. One that is only [Unread] or [Running] gives [ErrNotWaiting].
func (q *Queue) RetryNow(ctx context.Context, id ID) error {
	if err := admin.RetryNow(ctx, q.core, backlog.ID(id)); err != nil {
		return fmt.Errorf("retry job %v: %w", id, err)
	}
	return nil
}
