package halftx

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// takeover moves the transactions of [halves.Foreign] to the half topic. See [halves.Move].
type takeover struct {
	moving  service.Turn // taken before a stripe
	reading service.Turn // guards foreign
	foreign halves.Foreign
	written atomic.Int64 // physical offset after the last record of a move
}

func (e *Engine) hasForeign() bool {
	first, end := e.store.Reader().QueueBounds(names.RocksDBHalfTopic, 0)
	return first < end
}

// listForeign reads the foreign transactions, and returns those that pick selects.
func (e *Engine) listForeign(ctx context.Context, pick func(*halves.Foreign) []halves.ForeignHalf) ([]halves.ForeignHalf, error) {
	if !e.hasForeign() {
		return nil, nil
	}
	e.takeover.reading.Lock()
	defer e.takeover.reading.Unlock()
	upTo, src := e.store.Reader().Dispatched(), e.store.Reader().Source()
	defer src.Release()
	err := e.takeover.foreign.CatchUp(ctx, src, e.store.Log().Walk(ctx), upTo)
	return pick(&e.takeover.foreign), err
}

func (t *takeover) reset() {
	t.reading.Lock()
	defer t.reading.Unlock()
	t.foreign = halves.Foreign{}
	t.written.Store(0)
}

// track takes in the result of an append, and returns its error.
func (t *takeover) track(res change.Result, err error) error {
	if res.Size > 0 {
		t.written.Store(res.PhysicalOffset + int64(res.Size))
	}
	return err
}

// tryTakeOver is takeOver for the engine's own work. The next round tries again.
func (e *Engine) tryTakeOver(ctx context.Context) {
	if e.opts.Hold {
		return
	}
	if err := e.takeOver(ctx); err != nil && ctx.Err() == nil {
		e.logger.Warn("some transactions are not taken over yet", "topic", names.RocksDBHalfTopic, "err", err)
	}
}

// takeOver moves all foreign transactions. One that fails does not stop the others.
func (e *Engine) takeOver(ctx context.Context) (failed error) {
	if !e.hasForeign() {
		return nil
	}
	e.takeover.moving.Lock()
	defer e.takeover.moving.Unlock()
	if err := e.store.WaitReadable(ctx); err != nil {
		return err
	}
	if e.store.Reader().Dispatched() < e.takeover.written.Load() { // a transaction would move twice
		return errors.New("the last records of a takeover of transactions are not synced yet; try again")
	}
	list, err := e.listForeign(ctx, (*halves.Foreign).Unended)
	if err != nil {
		return err
	}
	for i := range list {
		if err := e.move(ctx, &list[i]); err != nil && failed == nil {
			failed = err
		}
	}
	return cmp.Or(failed, e.store.Reader().Unstage(e.takeover.written.Load()-1)) // an end reads its copy next
}

func (e *Engine) move(ctx context.Context, h *halves.ForeignHalf) error {
	r, v, err := e.store.Reader().Find(h.PhysicalOffset)
	if errors.Is(err, reader.ErrNotFound) { // deleted for good
		return nil
	} else if err != nil {
		return err
	}
	copied, op, err := halves.Move(&r)
	v.Release()
	if err == nil && !h.Settled {
		err = e.takeover.track(e.append(ctx, copied, change.Started))
	}
	if err != nil {
		return err
	}
	queue, err := e.store.Encoder().Queue(op.Topic, 0)
	if err == nil {
		err = e.takeover.track(e.store.Encoder().Append(ctx, e.store, op, queue, change.Started))
	}
	return err
}

// followForeign redirects a request that names a foreign half message to its copy.
func (e *Engine) followForeign(ctx context.Context, t transaction.End, r *commitlog.Record) (transaction.End, error) {
	named := halves.Of(r)
	if !e.isQueued(names.RocksDBHalfTopic, named) {
		return t, transaction.ErrNoPrepared
	}
	// This transaction may have moved although another has failed, so the set is read in any case.
	err := errors.Join(e.takeOver(ctx), e.refreshReviewed(ctx))
	named.Number = -1 // any copy is newer
	if h, ok := e.set.find(named); ok {
		t.PreparedOffset, t.Number = h.PhysicalOffset, h.Number
		return t, nil
	}
	if err == nil {
		err = transaction.ErrAlreadyEnded
	}
	return t, err
}
