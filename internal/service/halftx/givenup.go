package halftx

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/message"
)

// An operator ends a given-up transaction with one record that names the given-up one: a commit, or an empty rollback. That record is
// the delivery and its mark at once, so no crash separates the two. RocketMQ delivers the commit, and queues no rollback.
//
// The engine remembers nothing about given-up transactions. It searches the log after them for their ends.

var (
	errEndDeleted = errors.New("retention has deleted the log after the given-up transaction, so it is unknown whether it has ended")
	errRestored   = errors.New("the log or its leader has changed during the search for earlier ends; try again")
)

// EndGivenUp commits or dismisses the given-up transactions whose records lie at some physical offsets. It returns an error for each:
// nil, [transaction.ErrAlreadyEnded] or a failure. It does not wait for the disk.
func (e *Engine) EndGivenUp(ctx context.Context, offsets []int64, commit bool) ([]error, error) {
	failures, waiting, restores := make([]error, len(offsets)), halves.NewGivenUp(), e.restores.Load()
	start, from := e.store.Reader().Bounds()
	for i, at := range offsets {
		if at < start {
			failures[i] = errEndDeleted
			continue
		}
		failures[i] = e.withGivenUp(at, func(r *commitlog.Record) error {
			waiting.Add(r)
			from = min(from, at)
			return nil
		})
	}
	// The long part of the search holds no lock, because a new leader would wait for it.
	searched, err := e.foldLog(ctx, waiting, from)
	if err != nil {
		return nil, err
	}
	err = e.endingGivenUp.Do(ctx, func() error {
		if e.restores.Load() != restores {
			return errRestored
		}
		if _, err := e.foldLog(ctx, waiting, searched); err != nil {
			return err
		}
		for i, at := range offsets {
			switch {
			case failures[i] != nil:
			case !waiting.Has(at):
				failures[i] = transaction.ErrAlreadyEnded
			default:
				waiting.Remove(at)
				failures[i] = e.withGivenUp(at, func(r *commitlog.Record) error { return e.appendEndOfGivenUp(ctx, r, commit) })
			}
		}
		return nil
	})
	return failures, err
}

// CheckGivenUp returns [transaction.ErrAlreadyEnded] if the log shows an end of the given-up transaction at a physical offset.
func (e *Engine) CheckGivenUp(ctx context.Context, at int64) error {
	waiting := halves.NewGivenUp()
	err := e.withGivenUp(at, func(r *commitlog.Record) error {
		waiting.Add(r)
		return nil
	})
	if err != nil {
		return err
	}
	if _, err := e.foldLog(ctx, waiting, at); err != nil && !errors.Is(err, errEndDeleted) {
		return err
	}
	if !waiting.Has(at) {
		return transaction.ErrAlreadyEnded
	}
	return nil
}

// withGivenUp calls f with the given-up record at a physical offset.
func (e *Engine) withGivenUp(at int64, f func(*commitlog.Record) error) error {
	r, v, err := e.store.Reader().Find(at)
	if err != nil {
		return err
	}
	defer v.Release()
	if !halves.IsGivenUp(&r) {
		return transaction.ErrNoPrepared
	}
	return f(&r)
}

// foldLog passes the records from a physical offset on to a set, and returns the end of the log.
func (e *Engine) foldLog(ctx context.Context, waiting halves.GivenUp, from int64) (end int64, _ error) {
	_, end = e.store.Reader().Bounds()
	if err := e.store.Reader().Unstage(end - 1); err != nil {
		return 0, err
	}
	if err := e.store.Log().Walk(ctx)(from, end, waiting.Fold); err != nil {
		return 0, err
	}
	if start, _ := e.store.Reader().Bounds(); start > from {
		return 0, errEndDeleted
	}
	return end, nil
}

func (e *Engine) appendEndOfGivenUp(ctx context.Context, r *commitlog.Record, commit bool) error {
	c := e.store.Encoder().NewChange()
	defer c.Release()
	c.Reserve = reserve.Completing
	if commit {
		m, queue, err := e.committed(borrowed(r), r.PhysicalOffset)
		if err == nil {
			err = c.Add(&m, queue)
		}
		if err != nil {
			return err
		}
		return e.store.Apply(ctx, c)
	}
	rollback := r.Outcome(false)
	rollback.QueueOffset = 0
	if topic, id, ok := derive.RealQueue(message.Properties(r.Properties)); ok {
		rollback.Topic, rollback.QueueID = []byte(topic), id
	}
	if err := c.AddCopy(&rollback, nil); err != nil {
		return err
	}
	return e.store.Apply(ctx, c)
}
