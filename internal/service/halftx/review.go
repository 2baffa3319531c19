package halftx

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/state/halves"
)

// Review finds the outcomes that lack their op messages, from a physical offset on.
func (e *Engine) Review(ctx context.Context, from int64) error {
	e.lateReview.Begin(e.store, from)
	return e.review(ctx, from)
}

// refreshReviewed is refresh for those who act on open transactions.
func (e *Engine) refreshReviewed(ctx context.Context) error {
	_, err := e.lateReview.Finish(e.store, func(from int64) error {
		if e.provisional.Load() {
			e.LowerProgress()
			e.reload()
			e.provisional.Store(false)
		}
		return e.review(ctx, from)
	})
	return cmp.Or(err, e.refresh()) // some callers go on with the set after a failed review
}

func (e *Engine) review(ctx context.Context, from int64) error {
	passed := e.wentBackFrom.Swap(0)
	if passed > 0 { // RocketMQ 4 gives up without an op message
		from = 0
	}
	_, end := e.store.Reader().Bounds()
	if from >= end {
		return nil
	}
	current, err := e.current()
	oldest, open := current.set.from(0)
	if err != nil || !open {
		return err
	}
	found := map[int64]change.Result{}
	err = e.store.Log().Walk(ctx)(max(from, oldest.PhysicalOffset), end, func(r *commitlog.Record) {
		if h, ok := current.set.copyOut(func(s *halves.Set) *halves.Half { return s.OutcomeOf(r) }); ok {
			found[h.Number] = change.Result{
				PhysicalOffset: r.PhysicalOffset, QueueOffset: r.QueueOffset, Size: int(r.Size), StoreTimestamp: r.StoreTimestamp, StoreHost: r.StoreHost,
			}
		}
	})
	if err != nil || len(found) == 0 {
		return err
	}
	err = e.refresh()
	for number, res := range found {
		if number < passed { // it needs no op message, and must not hold the progress back
			e.set.drop(number, res.PhysicalOffset)
		} else {
			e.set.commit(number, res)
		}
	}
	return err
}

// Settled returns the physical offset before which all outcomes have their op messages.
func (e *Engine) Settled() int64 {
	settled := e.lateReview.Settled()
	for i := range e.ending { // first, because an outcome moves from here to the set
		if from := e.ending[i].Load(); from > 0 {
			settled = min(settled, from-1)
		}
	}
	for _, res := range e.set.outcomes() {
		settled = min(settled, res.PhysicalOffset)
	}
	return settled
}

// completeOutcomes stores the missing op messages, without which RocketMQ would ask the producers again.
func (e *Engine) completeOutcomes(ctx context.Context) {
	for _, number := range slices.Sorted(maps.Keys(e.set.outcomes())) {
		h, _ := e.set.from(number)
		if err := e.complete(ctx, &h); err != nil {
			e.logger.Warn("a transaction has ended, but its op message is not written yet", "number", number, "err", err)
			return
		}
	}
}

func (e *Engine) complete(ctx context.Context, h *halves.Half) error {
	stripe := e.stripe(h.Key)
	stripe.Lock()
	defer stripe.Unlock()
	if _, ended := e.set.committed(h.Number); !ended || h.Key == "" {
		return nil
	}
	return e.op(ctx, h.Number, h.PhysicalOffset)
}
