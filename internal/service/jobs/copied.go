package jobs

import (
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/state/backlog"
)

// copiedJobs remembers where the last retry copy or dead letter of a job ends. A search finds such a record only once it is synced
// and dispatched. So a change of one job must wait for that job's copies, but need not wait for any other edit.
//
// Jobs share the entries by the hash of their ids. That keeps the size fixed, and can only cause a needless wait.
type copiedJobs [1024]atomic.Int64

func (c *copiedJobs) entry(id backlog.ID) *atomic.Int64 {
	const spread = 101 // keeps equal offsets of neighbouring queues apart
	return &c[uint64(id.Offset+int64(id.QueueID)*spread)%uint64(len(c))]
}

// add records that some jobs have copies before a physical offset.
func (c *copiedJobs) add(ids []backlog.ID, end int64) {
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
func (c *copiedJobs) end(id backlog.ID) int64 { return c.entry(id).Load() }

// reset follows a cut of the log.
func (c *copiedJobs) reset() {
	for i := range c {
		c[i].Store(0)
	}
}
