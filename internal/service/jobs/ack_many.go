package jobs

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// AckMany finishes the jobs of some receipts with one wait for the disk. It returns the positions of the receipts that it has left,
// because they have no job or their batch has failed. [Queue.Find] and [Lease.Ack] tell the reason for each.
//
// A receipt that was settled before counts as finished. After an error, none is known to be durable.
func (q *Queue) AckMany(ctx context.Context, receipts []Receipt) (left []int, err error) {
	g, err := q.Current(ctx)
	if err != nil {
		return nil, err
	}
	a, written := ackRun{Group: g, queue: q}, int64(0)
	_ = grace.Do(ctx, g.Advancing, func(ctx context.Context) error {
		g.lockSoon()
		defer g.mu.Unlock()
		for i := range receipts {
			a.add(ctx, i, &receipts[i])
		}
		a.commit(ctx)
		written = g.written
		return nil
	})
	if a.restsOnLog {
		err = g.Store.AwaitSync(ctx, written)
	}
	return a.left, err
}

// ackRun is one call of AckMany. Its methods need Group.mu.
type ackRun struct {
	*Group
	queue      *Queue
	edit       *Edit // or nil
	inEdit     []int // the positions of its receipts
	left       []int
	restsOnLog bool // the answer is true only once the group's edits are durable
}

func (a *ackRun) add(ctx context.Context, position int, r *Receipt) {
	l, err := a.leaseOf(a.queue, *r)
	if errors.Is(err, ErrSettled) {
		a.restsOnLog = true
		return
	}
	if err == nil && (a.pauses > 0 || l.job.Claimed) { // the pause or the claim may be waiting for this run's edit
		a.commit(ctx)
	}
	if err != nil || a.admit(ctx, a.Store.Now(), l) != nil {
		a.left = append(a.left, position)
		return
	}
	if a.ackInMemory(l.job) {
		return
	}
	if a.edit == nil {
		a.edit = a.NewEdit()
	}
	a.edit.ack(l.job)
	a.inEdit = append(a.inEdit, position)
	if a.edit.full() {
		a.commit(ctx)
	}
}

func (a *ackRun) commit(ctx context.Context) {
	if a.edit == nil {
		return
	}
	if err := a.edit.Commit(ctx); err != nil {
		a.left = append(a.left, a.inEdit...)
	}
	a.edit, a.inEdit, a.restsOnLog = nil, a.inEdit[:0], true
}
