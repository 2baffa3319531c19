package write

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
)

func (w *Writer) applyAsMember(ctx context.Context, c *change.Change) error {
	if err := w.Postponed.RunThrough(postponed.Progress); err != nil {
		return err
	}
	if c.HasLight() {
		return w.proposeLight(ctx, c)
	}
	defer w.locks.Unlock(w.locks.Lock(c))
	if err := w.checkEnds(ctx, c); err != nil {
		return err
	}
	onlyConditions := len(c.Ends) > 0 && len(c.Runs) == 0 && c.Promise != change.Awaited
	if onlyConditions {
		return nil
	}
	return w.Propose(ctx, c)
}

// checkEnds tests the conditions of a change whose queues are locked. So a Replicator need not know about conditions.
func (w *Writer) checkEnds(ctx context.Context, c *change.Change) (err error) {
	if len(c.Ends) == 0 {
		return nil
	}
	_, end := w.Log.Bounds()
	if err = w.Dispatch.Wait(ctx, end); err == nil {
		w.Log.Hold(func() { err = c.Check() })
	}
	return err
}
