package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service/gate"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// cursorLoop passes records to a consumer as its group allows.
type cursorLoop struct {
	Cursor
	yield   func(commitlog.Record, error) bool
	patient bool // it waits for the end of a pause
}

var errLoopOver = errors.New("the loop is over")

// run yields what read finds, and calls it again after each reset.
func (c *cursorLoop) run(ctx context.Context, read func(context.Context) iter.Seq2[commitlog.Record, error]) {
	err := groups.ErrMoved
	for errors.Is(err, groups.ErrMoved) {
		err = c.pass(ctx, read)
	}
	if err != nil && !errors.Is(err, errLoopOver) {
		c.yield(commitlog.Record{}, err)
	}
}

// pass is run up to the next reset.
func (c *cursorLoop) pass(outer context.Context, read func(context.Context) iter.Seq2[commitlog.Record, error]) error {
	ctx, loop := c.store.groups.BeginLoop(outer, c.lane())
	defer loop.End()
	retries := c.lane().Key == c.lane().Pulled()
	for r, failure := range read(ctx) {
		wanted := true
		if failure == nil {
			var err error
			if wanted, err = c.admit(ctx, &r, retries); err != nil && ctx.Err() == nil {
				return err
			}
			wanted = wanted && loop.Yield(ctx, r.QueueOffset)
		}
		if ctx.Err() != nil {
			return cmp.Or(outer.Err(), context.Cause(ctx))
		}
		if wanted && !c.yield(r, failure) {
			return nil
		}
	}
	return nil
}

// admit waits until the group may get a record. It reports false if the record has ended or is gone.
func (c *cursorLoop) admit(ctx context.Context, r *commitlog.Record, isRetry bool) (bool, error) {
	s := c.store
	if isRetry {
		if ended, err := s.jobs.HasEnded(ctx, pops.Place{GroupLane: c.lane(), Offset: r.QueueOffset}); ended || err != nil {
			return false, err
		}
	}
	for waited := false; ; waited = true {
		changed := s.groups.Gate.Changed()
		granted, delay, err := s.groups.Gate.Take(c.group, 1)
		switch {
		case s.closed.Load():
			return false, ErrClosed
		case err != nil:
			return false, err
		case granted > 0:
			return !waited || !c.isGone(ctx, r), nil
		case delay == gate.Paused && !c.patient:
			return false, errLoopOver
		}
		select {
		case <-time.After(delay):
		case <-changed:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// isGone reports whether a removal or a cut has taken a record since it was read.
func (c *cursorLoop) isGone(ctx context.Context, r *commitlog.Record) bool {
	if r.QueueOffset < c.store.removals.FloorOf(c.queue.Topic, c.queue.ID) {
		return true
	}
	now, err := c.store.Message(ctx, c.queue.Topic, c.queue.ID, r.QueueOffset)
	if outside, ok := errors.AsType[*OffsetError](err); ok {
		return r.QueueOffset >= outside.Max
	}
	return err == nil && (now.StoreTimestamp != r.StoreTimestamp || now.BodyCRC != r.BodyCRC)
}
