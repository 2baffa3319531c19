// Package grace lets a call record finished work after its context has ended.
//
// A Go service stops by cancelling one context. Its workers then acknowledge their last jobs with that context, and it closes the
// store with it. If those calls failed, each clean stop would repeat finished work. If they ignored the context, a hung disk would
// keep the program from stopping. So they go on while the store makes progress, and give up after a [Period] without any.
//
// A fixed time would not do: closing ten thousand queues on a slow disk takes longer than anyone would wait for a hung one.
package grace

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Period is how long a call goes on without progress once its context has ended.
	Period = 5 * time.Second
	// sampleEvery is how often the progress is read meanwhile.
	sampleEvery = Period / 20
)

// Progress returns a number that changes while work advances. It must not block.
type Progress func() int64

// Unknown is the Progress of work that shows none, such as a request to a server. Such work gets one Period.
func Unknown() int64 { return 0 }

// Wait blocks until done is closed, and returns true. It returns false once ctx has ended and a Period has passed without progress.
func Wait(ctx context.Context, done <-chan struct{}, progress Progress) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
	}
	samples := time.NewTicker(sampleEvery)
	defer samples.Stop()
	last := progress()
	// Counting samples leaves out the time in which the process was stopped.
	for idle := time.Duration(0); idle < Period; {
		select {
		case <-done:
			return true
		case <-samples.C:
		}
		idle += sampleEvery
		if now := progress(); now != last {
			last, idle = now, 0
		}
	}
	return false
}

// Do calls work with a context that has the values of ctx, but ends only when [Wait] would give up. Its error is then that of ctx.
// work must not keep its context. Unless work waits for something, Do allocates nothing.
func Do(ctx context.Context, progress Progress, work func(context.Context) error) error {
	if ctx.Done() == nil {
		return work(ctx)
	}
	c := spares.Get().(*extended)
	c.parent, c.progress = ctx, progress
	defer c.release()
	return work(c)
}

// Left returns how long work may go on after the end of ctx. The context of [Do] has had its time then.
func Left(ctx context.Context) time.Duration {
	if _, hasHadGrace := ctx.(*extended); hasHadGrace {
		return 0
	}
	return Period
}

// Begun returns a channel that closes when the grace of a context of [Do] begins, or when any other context ends. A wait that is
// usually short selects on it first, because the Done of such a context allocates.
func Begun(ctx context.Context) <-chan struct{} {
	if c, ok := ctx.(*extended); ok {
		return Begun(c.parent)
	}
	return ctx.Done()
}

var spares = sync.Pool{New: func() any { return new(extended) }}

// extended is the context of Do. Most acknowledgements never wait, so it watches its parent only from the first call of Done on.
type extended struct {
	parent   context.Context
	progress Progress

	once    sync.Once
	started atomic.Bool // the fields below are set
	inner   context.Context
	cancel  context.CancelFunc
	unwatch func() bool
}

func (c *extended) start() context.Context {
	c.once.Do(func() {
		c.inner, c.cancel = context.WithCancel(context.WithoutCancel(c.parent))
		c.started.Store(true)
		c.unwatch = context.AfterFunc(c.parent, func() {
			Wait(c.parent, c.inner.Done(), c.progress)
			c.cancel()
		})
	})
	return c.inner
}

// release keeps a context for the next call only if nothing can be watching it.
func (c *extended) release() {
	if c.started.Load() {
		c.unwatch()
		c.cancel()
		return
	}
	c.parent, c.progress = nil, nil
	spares.Put(c)
}

func (c *extended) Deadline() (time.Time, bool) { return time.Time{}, false }
func (c *extended) Done() <-chan struct{}       { return c.start().Done() }

func (c *extended) Value(key any) any {
	if !c.started.Load() {
		return c.parent.Value(key)
	}
	return c.inner.Value(key)
}

func (c *extended) Err() error {
	if !c.started.Load() || c.inner.Err() == nil {
		return nil
	}
	if err := c.parent.Err(); err != nil {
		return err
	}
	return context.Canceled // the work has returned
}
