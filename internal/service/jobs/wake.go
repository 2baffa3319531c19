package jobs

import (
	"context"
	"time"
)

// wake lets a receiver look for jobs. The queue may be nil.
func (q *Queue) wake() {
	if q != nil {
		signal(q.woken)
		q.wokenAll.Ring()
	}
}

// alarm returns the channel that wakes a request if its next round finds nothing.
func (q *Queue) alarm(r *Request) <-chan struct{} {
	if r.Picky && !r.NoWait {
		return q.wokenAll.Listen()
	}
	return q.woken
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (q *Queue) sleep(ctx context.Context, g *group, woken, changed <-chan struct{}) {
	select {
	case <-woken:
	case <-changed:
	case <-ctx.Done():
	case <-q.open.Done():
	case <-g.term.Done():
	}
}

// holdBack is sleep for a receiver whose group is paused or over its rate.
func (q *Queue) holdBack(ctx context.Context, g *group, delay time.Duration, changed <-chan struct{}) {
	select {
	case <-time.After(delay):
	case <-changed:
	case <-ctx.Done():
	case <-q.open.Done():
	case <-g.term.Done():
	}
}
