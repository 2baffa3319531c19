package simulation

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/workqueue"
)

// pops reports whether the workers of a history are POP consumers. They use the jobs as a broker does.
func pops(seed uint64) bool { return seed%4 == 1 }

// letsJobsExpire reports whether the first group of a history sets MayExpire.
func letsJobsExpire(seed uint64) bool { return seed%37 > 28 && !pops(seed) && !isOlder(seed) }

// jobQueue is an open group.
type jobQueue interface {
	take(ctx context.Context, n int) ([]*receipt, error)
	Close(ctx context.Context) error
}

// lease is the means to settle a job.
type lease interface {
	Ack(ctx context.Context) error
	AckIn(b *rocketstore.Batch)
	Retry(ctx context.Context, after time.Duration) error
	Extend(ctx context.Context, d time.Duration) error
	Reject(ctx context.Context) error
}

func (c *crew) open(store *rocketstore.Store) error {
	if c.pops {
		order := board.Unordered
		if c.Ordered {
			order = board.InRuns
		}
		q, err := (*assembly.Store)(store).Jobs().Open(jobTopic, c.name, jobs.Config{MaxAttempts: func() int { return c.MaxAttempts }, Order: order, Cluster: c.Cluster, Broker: c.BrokerName})
		if err == nil {
			c.queue = popQueue{q, c}
		}
		return err
	}
	o := c.Options
	o.Priority = c.ranks
	c.opened++
	if c.remembers && c.opened%2 == 0 {
		o.MaxAttempts, o.Ordered, o.OrderByKey = 0, false, false
	}
	q, err := workqueue.Open(store, jobTopic, c.name, &o)
	switch {
	case err != nil:
	case c.handles:
		c.queue = tryingQueue{localQueue{q}}
	default:
		c.queue = localQueue{q}
	}
	return err
}

type localQueue struct{ *workqueue.Queue }

func (q localQueue) take(ctx context.Context, n int) ([]*receipt, error) {
	got, err := q.Receive(ctx, n)
	return receiptsOf(got), err
}

type popQueue struct {
	*jobs.Queue
	crew *crew
}

func (q popQueue) take(ctx context.Context, n int) (list []*receipt, err error) {
	c, priority := q.crew, jobs.Priority{}
	if c.ranks {
		priority.Factor = jobs.Always
	}
	got, err := q.Receive(ctx, &jobs.Request{
		Max: n, Invisible: c.Invisible, Code: filter.ParseTags(c.Filter).Matches, Picky: c.Ordered, Holder: c.holder, Priority: priority,
	}, nil)
	for i := range got {
		list = append(list, &receipt{lease: &popLease{crew: c, handle: got[i].Handle()}, Message: &got[i].Message, Attempt: got[i].Attempt})
	}
	return list, err
}

// popLease shows its receipt to whichever queue is open now. It has no AckIn and no Retry.
type popLease struct {
	lease
	crew   *crew
	handle jobs.Receipt
}

func (p *popLease) with(ctx context.Context, f func(jobs.Lease, context.Context) error) error {
	l, err := p.crew.queue.(popQueue).Find(ctx, p.handle)
	if err != nil {
		return err
	}
	return f(l, ctx)
}

func (p *popLease) Ack(ctx context.Context) error    { return p.with(ctx, jobs.Lease.Ack) }
func (p *popLease) Reject(ctx context.Context) error { return p.with(ctx, jobs.Lease.Reject) }

func (p *popLease) Extend(ctx context.Context, d time.Duration) error {
	return p.with(ctx, func(l jobs.Lease, ctx context.Context) error {
		next, err := l.Change(ctx, d)
		if err == nil {
			p.handle = next
		}
		return err
	})
}

// undo gives a job back whose answer was not sent.
func (w *world) undo(c *crew, h *receipt) {
	w.say("%s: Undo #%d", c.name, h.state.Flag)
	_ = h.lease.(*popLease).with(w.ctx, func(l jobs.Lease, _ context.Context) error { // any other use judges the receipt
		l.Undo()
		h.state.current, h.ended, h.undone = 0, true, true
		return nil
	})
}

// holdJobs has jobs renewed for a while, and then leaves.
func (w *world) holdJobs(c *crew) {
	holder, leave := context.WithCancel(w.ctx)
	defer leave()
	c.holder = holder
	got := w.receive(c, 3)
	c.holder = nil
	time.Sleep(2 * time.Second)
	for _, h := range got {
		h.unsure, h.until = true, w.now()+c.Invisible.Milliseconds()
		h.state.deadline, h.state.latest = 0, max(h.state.latest, h.until)
	}
}
