package write

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// This file carries out the rule of change.Promise.

// keepPromise follows the append of a change, which has ended with err. A failed change may have stored some runs. They are held
// like any others, so they need their sync too.
func (w *Writer) keepPromise(ctx context.Context, c *change.Change, err error) error {
	end := int64(0)
	if n := len(c.Results); n > 0 {
		end = c.Results[n-1].PhysicalOffset + int64(c.Results[n-1].Size)
	}
	switch {
	case c.Promise == change.Awaited && err == nil:
		if end == 0 {
			w.Log.Hold(func() { end = w.Log.Queue().Written() })
		}
		return w.Log.Wait(ctx, end)
	case c.Promise != change.Loose && end > 0:
		w.raiseStarted(end)
		w.Log.StartSync()
	}
	return err
}

func (w *Writer) raiseStarted(end int64) {
	for old := w.started.Load(); old < end && !w.started.CompareAndSwap(old, end); {
		old = w.started.Load()
	}
}

// AwaitSync blocks until the changes before a physical offset that nobody has waited for are as durable as a put. Like a
// put, it outlasts ctx by a few seconds.
func (w *Writer) AwaitSync(ctx context.Context, upTo int64) error {
	return w.Log.WaitReleased(ctx, min(upTo, w.started.Load()), grace.Left(ctx))
}

// AwaitVisible is AwaitSync for a reader, which ends with ctx. On a hung or failed disk, reads go on without those changes.
func (w *Writer) AwaitVisible(ctx context.Context) {
	_ = w.Log.WaitReleased(ctx, w.started.Load(), 0)
}
