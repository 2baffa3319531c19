package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/service/throttle"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

var (
	errLoopOver = errors.New("the loop has yielded its last value")
	errPaused   = errors.New("the consumer group is paused")
)

// followResets calls read, and again after each reset. read passes interrupt to [Cursor.beginLoop]. The result is the error that the
// consumer has yet to get, or nil.
func followResets(outer context.Context, read func(ctx context.Context, interrupt context.CancelCauseFunc) error) error {
	for {
		ctx, interrupt := context.WithCancelCause(outer)
		err := read(ctx, interrupt)
		cause := context.Cause(ctx)
		interrupt(nil)
		switch {
		case err == nil, errors.Is(err, errLoopOver):
			return nil
		case cause == nil:
			return err
		case outer.Err() != nil, !errors.Is(cause, groups.ErrMoved):
			return cmp.Or(outer.Err(), cause)
		}
	}
}

// cursorLoop passes the records of one queue to a consumer as its group allows, up to the next reset.
type cursorLoop struct {
	Cursor
	*groups.Loop
	yield        func(commitlog.Record, error) bool
	readsRetries bool  // the queue holds the retries of the group's pull consumers
	gapEnd       int64 // queue offset after the last gap that was reported
}

// beginLoop returns a loop that the caller must end. Read the cursor's offset afterwards.
func (c Cursor) beginLoop(interrupt context.CancelCauseFunc, yield func(commitlog.Record, error) bool) *cursorLoop {
	key := c.queueKey()
	return &cursorLoop{Cursor: c, Loop: c.store.core().Groups().BeginLoop(key, interrupt), yield: yield, readsRetries: key.Key == key.Pulled()}
}

// pass hands on what a reader finds. During a pause it waits if it is patient, and ends otherwise.
func (c *cursorLoop) pass(ctx context.Context, records iter.Seq2[commitlog.Record, error], patient bool) error {
	for r, failure := range records {
		var err error
		if failure != nil {
			err = c.report(ctx, failure)
		} else {
			err = c.offer(ctx, &r, patient)
		}
		if errors.Is(err, errPaused) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// offer yields a record once the group may get it, unless it has ended or is gone by then.
func (c *cursorLoop) offer(ctx context.Context, r *commitlog.Record, patient bool) error {
	if r.QueueOffset < c.gapEnd {
		return nil
	}
	if c.readsRetries {
		ended, err := c.store.core().Jobs().HasEnded(ctx, pops.Place{GroupQueueKey: c.queueKey(), Offset: r.QueueOffset})
		if ended || err != nil {
			return err
		}
	}
	waited, err := c.awaitTurn(ctx, patient)
	if err != nil {
		return err
	}
	if waited && r.QueueOffset < c.store.core().Removals().FloorOf(c.queue.Topic, c.queue.ID) {
		return c.report(ctx, c.gapFrom(r.QueueOffset))
	}
	if waited && c.isCut(ctx, r) {
		return nil
	}
	if !c.Yield(ctx, r.QueueOffset) {
		return ctx.Err()
	}
	return c.hand(*r, nil)
}

// report yields an error of the reader. It commits a gap first, so that a program that stops at each error gets on at its next start.
func (c *cursorLoop) report(ctx context.Context, failure error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	gap, ok := asGap(failure)
	if !ok {
		return c.hand(commitlog.Record{}, failure)
	}
	if gap.Min <= c.gapEnd {
		return nil
	}
	if !c.Yield(ctx, gap.Min-1) { // from here on, a reset makes the commit stale
		return ctx.Err()
	}
	c.gapEnd = gap.Min
	// Tiered storage may still have the group's uncommitted messages before the gap.
	if at := c.Offset(); at != FromOldest && c.store.misses(gap.QueueInfo, at) && c.store.core().CheckOpenForWriting() == nil {
		c.store.core().Groups().Raise(c.queueKey(), gap.Min)
	}
	return c.hand(commitlog.Record{}, failure)
}

// asGap reports whether an error tells of deleted messages.
func asGap(err error) (*OffsetError, bool) {
	outside, ok := errors.AsType[*OffsetError](err)
	return outside, ok && outside.Offset < outside.Min
}

// gapFrom returns the error for a queue offset that a removal has passed.
func (c *cursorLoop) gapFrom(offset int64) error {
	info, err := c.store.dispatchedInfo(c.queue)
	if err != nil {
		return err
	}
	return &OffsetError{info, offset}
}

func (c *cursorLoop) hand(r commitlog.Record, err error) error {
	if !c.yield(r, err) {
		return errLoopOver
	}
	return nil
}

// awaitTurn waits until the group may get one more message, and reports whether that took time. Unless it is patient, it returns
// errPaused instead of waiting for the end of a pause.
func (c Cursor) awaitTurn(ctx context.Context, patient bool) (waited bool, _ error) {
	s := c.store
	for ; ; waited = true {
		changed := s.core().Groups().Throttle.Changed()
		granted, delay, err := s.core().Groups().Throttle.Take(c.group, 1)
		switch {
		case s.core().IsClosed():
			return waited, ErrClosed
		case err != nil, granted > 0:
			return waited, err
		case delay == throttle.Paused && !patient:
			return waited, errPaused
		}
		select {
		case <-time.After(delay):
		case <-changed:
		case <-ctx.Done():
			return waited, ctx.Err()
		}
	}
}

// isCut reports whether a truncation has taken a record since it was read.
func (c *cursorLoop) isCut(ctx context.Context, r *commitlog.Record) bool {
	now, err := c.store.Message(ctx, c.queue.Topic, c.queue.ID, r.QueueOffset)
	if outside, ok := errors.AsType[*OffsetError](err); ok {
		return r.QueueOffset >= outside.Max
	}
	if err != nil {
		return false
	}
	return now.StoreTimestamp != r.StoreTimestamp || now.BodyCRC != r.BodyCRC // another message has taken the offset
}
