package jobs

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// copiedJobs remembers where the last retry copy or dead letter of a job ends. A search finds such a record only once it is synced
// and dispatched. So a change of one job must wait for that job's copies, but need not wait for any other edit.
//
// Jobs share the entries by the hash of their ids. That keeps the size fixed, and can only cause a needless wait.
type copiedJobs [1024]atomic.Int64

func (c *copiedJobs) entry(id jobid.ID) *atomic.Int64 {
	const spread = 101 // keeps equal offsets of neighbouring queues apart
	return &c[uint64(id.Offset+int64(id.QueueID)*spread)%uint64(len(c))]
}

// add records that some jobs have copies before a physical offset.
func (c *copiedJobs) add(ids []jobid.ID, end int64) {
	for _, id := range ids {
		raise(c.entry(id), end)
	}
}

// raise stores a number unless a higher one is there.
func raise(n *atomic.Int64, to int64) {
	for old := n.Load(); old < to && !n.CompareAndSwap(old, to); {
		old = n.Load()
	}
}

// end returns a physical offset that no copy of a job passes.
func (c *copiedJobs) end(id jobid.ID) int64 { return c.entry(id).Load() }

// reset follows a cut of the log.
func (c *copiedJobs) reset() {
	for i := range c {
		c[i].Store(0)
	}
}

// ChangeJob calls f with an edit of the group once the queues have all records of a job, and makes the result durable.
func (q *Queue) ChangeJob(ctx context.Context, id jobid.ID, f func(*Joint, *Edit) error) error {
	s := q.Service
	change := func(j *Joint) error {
		if q.open.Err() != nil {
			return context.Cause(q.open)
		}
		if err := j.awaitCopies(ctx, q.key, id); err != nil {
			return err
		}
		return f(j, j.Edit(q.key))
	}
	if _, err := q.Current(ctx); err != nil {
		return err
	}
	attempt := func() error {
		return s.AsLeader(ctx, func() error {
			return s.Store.PauseDelays(ctx, func() error { return s.jointlyAhead(ctx, PartsOf(q.key), reserve.Completing, change) })
		})
	}
	write := func() error { return s.WhenQueued(ctx, attempt) }
	// A handler that cancels its own job thereby ends ctx, so the wait for the disk must outlast that.
	return grace.Do(ctx, s.Advancing, func(ctx context.Context) error {
		return s.Store.Durably(ctx, func() error { return s.WithRoom(ctx, write) })
	})
}

// awaitCopies returns nil if the queues have all records of a job.
func (j *Joint) awaitCopies(ctx context.Context, k pops.Key, id jobid.ID) error {
	if hasPulledRetries := len(j.View.QueueIDs(k.Pulled().Topic)) > 0; hasPulledRetries { // the delays copy those, without an edit
		return j.awaitEdits(ctx)
	}
	return j.CheckCopiesQueued(id)
}

// CheckCopiesQueued is checkQueued for the copies of a job.
func (s *shared) CheckCopiesQueued(id jobid.ID) error { return s.checkQueued(s.copied.end(id)) }

// aheadError reports that a search needs the records before a physical offset, and that dispatch has yet to reach them.
type aheadError int64

func (aheadError) Error() string { return "the last record of the job has not reached its queue yet" }

// errRepeat makes WhenQueued repeat its call without a wait.
const errRepeat = aheadError(0)

// checkQueued returns an aheadError unless the queues have the records before a physical offset.
func (s *shared) checkQueued(end int64) error {
	if end > s.Store.Reader().Dispatched() {
		return aheadError(end)
	}
	return nil
}

// AwaitQueued waits until the queues have the records before a physical offset.
func (s *shared) AwaitQueued(ctx context.Context, end int64) error {
	if end <= s.Store.Reader().Dispatched() {
		return nil
	}
	return s.awaitRecords(ctx, end)
}

// AwaitDisk waits until all stored edits are durable, under any sync policy.
func (s *shared) AwaitDisk(ctx context.Context) error {
	return s.Store.Durably(ctx, func() error { return nil })
}

// WhenQueued calls f until it returns no aheadError. In between it waits for the records, while f holds no lock.
func (s *Service) WhenQueued(ctx context.Context, f func() error) error {
	for {
		err := f()
		end, isAhead := errors.AsType[aheadError](err)
		if !isAhead {
			return err
		}
		if err := s.AwaitQueued(ctx, int64(end)); err != nil {
			return err
		}
	}
}
