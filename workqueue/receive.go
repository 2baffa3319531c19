package workqueue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
)

// Receive waits for at least one job, and returns at most n. It returns jobs or an error, never both.
// It also waits while the [rocketstore.ConsumerGroup] is paused or over its rate.
//
// An error that matches [rocketstore.ErrCorrupt] reports a damaged message, and the next call continues after it. A closed
// queue or store returns [rocketstore.ErrClosed]. A member of a group returns replicated.ErrNotLeader unless it leads.
func (q *Queue) Receive(ctx context.Context, n int) ([]*Job, error) {
	return q.receive(ctx, q.request, n)
}

// TryReceive is Receive that returns no jobs and nil if none can start now. It sees every put that has returned.
func (q *Queue) TryReceive(ctx context.Context, n int) ([]*Job, error) {
	return q.tryReceive(ctx, q.request, n)
}

func (q *Queue) tryReceive(ctx context.Context, request jobs.Request, n int) ([]*Job, error) {
	request.NoWait, request.Thorough = true, true
	stalled := q.core.WaitWritten(ctx)
	list, err := q.receive(ctx, request, n)
	if len(list) == 0 && err == nil {
		return nil, stalled
	}
	return list, err
}

var rooms = sync.Pool{New: func() any { return new([]jobs.Delivery) }}

func (q *Queue) receive(ctx context.Context, request jobs.Request, n int) ([]*Job, error) {
	if n < 1 {
		return nil, fmt.Errorf("receive %d jobs: want 1 or more", n)
	}
	request.Max = n
	room := rooms.Get().(*[]jobs.Delivery)
	defer rooms.Put(room)
	got, err := q.core.Receive(ctx, &request, *room)
	if len(got) == 0 {
		return nil, err
	}
	list := make([]*Job, len(got))
	var receipts strings.Builder
	receipts.Grow(len(got) * jobs.TicketSize)
	for i := range got {
		receipt := got[i].Ticket()
		receipts.Write(receipt[:])
		list[i] = new(Job) // in one slice, a kept job would keep the bodies of all
		list[i].set(&got[i], receipts.String()[i*jobs.TicketSize:])
	}
	clear(got)
	*room = got
	return list, nil
}

// Jobs takes jobs to work on, while [Queue.List] only shows them. It yields one at a time, so that no invisible time runs before
// the loop has its job. It continues after an error that matches [rocketstore.ErrCorrupt]. Any other error of [Queue.Receive] is
// the last value.
func (q *Queue) Jobs(ctx context.Context) iter.Seq2[*Job, error] {
	return func(yield func(*Job, error) bool) {
		for {
			var job *Job
			got, err := q.Receive(ctx, 1)
			if err == nil {
				job = got[0]
			}
			final := err != nil && !errors.Is(err, rocketstore.ErrCorrupt)
			if !yield(job, err) || final {
				return
			}
		}
	}
}
