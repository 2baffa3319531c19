package producer

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// budget is the context of a send or a try. It ends with the caller's context, its deadline or the producer. Its channel
// and timer are created lazily, because most sends never call Done.
type budget struct {
	parent   context.Context // the caller's
	owner    context.Context // the producer's
	deadline time.Time
	made     atomic.Pointer[waitable]
}

// waitable is the real context that backs a budget after Done is called.
type waitable struct {
	ctx  context.Context
	stop func()
}

// reset starts a new budget of the given length.
func (b *budget) reset(parent, owner context.Context, now time.Time, limit time.Duration) {
	if b.made.Load() != nil { // an atomic store is slow, and most budgets need none
		b.end()
		b.made.Store(nil)
	}
	b.parent, b.owner, b.deadline = parent, owner, now.Add(limit)
	if d, ok := parent.Deadline(); ok && d.Before(b.deadline) {
		b.deadline = d
	}
}

// end releases the timer. No goroutine may still be waiting on Done.
func (b *budget) end() {
	if w := b.made.Load(); w != nil {
		w.stop()
	}
}

// Deadline implements context.Context.
func (b *budget) Deadline() (time.Time, bool) { return b.deadline, true }

// Value implements context.Context.
func (b *budget) Value(key any) any { return b.parent.Value(key) }

// Err implements context.Context. It checks the clock because the timer may fire late.
func (b *budget) Err() error {
	if w := b.made.Load(); w != nil && w.ctx.Err() != nil {
		return w.ctx.Err()
	}
	if err := b.cause(); err != nil || time.Until(b.deadline) > 0 {
		return err
	}
	return context.DeadlineExceeded
}

// cause returns an error if the producer's or the caller's context has ended.
func (b *budget) cause() error {
	if b.owner.Err() != nil {
		return context.Canceled
	}
	return b.parent.Err()
}

// Done implements context.Context.
func (b *budget) Done() <-chan struct{} {
	w := b.made.Load()
	if w == nil {
		w = b.waitable()
		if !b.made.CompareAndSwap(nil, w) {
			w.stop()
			w = b.made.Load()
		}
	}
	return w.ctx.Done()
}

func (b *budget) waitable() *waitable {
	own, cancel := context.WithDeadline(b.owner, b.deadline)
	if b.parent.Done() == nil {
		return &waitable{own, cancel}
	}
	if b.parent.Err() != nil {
		cancel()
	}
	stop := context.AfterFunc(b.parent, func() {
		if _, ok := b.parent.Deadline(); !ok || !errors.Is(b.parent.Err(), context.DeadlineExceeded) { // own already has the parent's deadline
			cancel()
		}
	})
	return &waitable{own, func() {
		stop()
		cancel()
	}}
}
