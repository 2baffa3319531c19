package write

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
)

func (w *Writer) applyAlone(ctx context.Context, c *change.Change) error {
	if len(c.Runs) > 0 && c.Reserve != reserve.None {
		if err := w.Reserve.Allow(c.Reserve); err != nil {
			return err
		}
		if refusal := w.Reserve.Refusal(); refusal != nil { // its success does not show that puts find room
			defer func() { _ = w.Reserve.Refused(refusal) }()
		}
	}
	err := w.append(ctx, c)
	if c.Appended != nil {
		c.Appended()
	}
	return w.keepPromise(ctx, c, err)
}

// append stores a change, and does not wait for the disk.
func (w *Writer) append(ctx context.Context, c *change.Change) error {
	switch {
	case c.HasLight():
		return w.appendLight(ctx, c)
	case !c.Whole:
		return w.appendRuns(ctx, c, true)
	}
	if err := w.prepare(ctx, c); err != nil {
		return err
	}
	return w.appendWhole(ctx, c)
}

// appendRuns stores one run after the other, and then the progress.
func (w *Writer) appendRuns(ctx context.Context, c *change.Change, prepareEach bool) error {
	for _, run := range c.Runs {
		if prepareEach {
			if err := w.prepare(ctx, c); err != nil {
				return err
			}
		}
		var at commitlog.Result
		err := w.withRoom(c, func() (bool, error) {
			err := w.Log.AppendRun(c.Records[run.From:run.To], run.Sequence, c.Promise != change.Loose, &at)
			return at.Size > 0, err
		})
		if at.Size > 0 {
			c.Stored(at)
		}
		if err != nil {
			return err
		}
	}
	if c.Delay.Level > 0 {
		w.Progress.SetDelay(c.Delay) // a save syncs the log first
	}
	return nil
}

// appendWhole stores a prepared change.
func (w *Writer) appendWhole(ctx context.Context, c *change.Change) error {
	if int64(len(c.Records)) <= w.Encoder.MaxRun {
		return w.appendAll(c)
	}
	// A failure takes segments back, so neither dispatch nor a copy may read them meanwhile.
	return w.Dispatch.RunTask(ctx, func() error {
		w.Spanning.Lock()
		defer w.Spanning.Unlock()
		return w.appendAll(c)
	})
}

// appendAll leaves the change with results only if the log has taken its records.
func (w *Writer) appendAll(c *change.Change) error {
	return w.withRoom(c, func() (bool, error) {
		stored, err := w.Log.AppendAll(c.Records, c, c.Promise != change.Loose)
		if !stored {
			c.Results = c.Results[:0]
		}
		return stored, err
	})
}

// withRoom runs an append of a change. If that stores nothing on a full disk, it runs it again with what the change may take
// of the reserve.
func (w *Writer) withRoom(c *change.Change, try func() (stored bool, err error)) error {
	stored, err := try()
	if stored || err == nil {
		return err
	}
	refusal := w.Reserve.Retry(c.Reserve, err, func() error {
		if stored, err = try(); stored {
			return nil
		}
		return err
	})
	return cmp.Or(w.refused(refusal), err)
}

// prepare blocks until a new record can be appended.
func (w *Writer) prepare(ctx context.Context, c *change.Change) error {
	if w.Uncounted() {
		if err := w.continueFeed(ctx); err != nil {
			return err
		}
	}
	if onlyConditions := c != ordinary && len(c.Runs) == 0; onlyConditions { // the log does not grow, so a follower stays one
		return nil
	}
	if err := w.Postponed.RunThrough(postponed.Progress); err != nil {
		return err
	}
	if w.LeaveFirst.Load() {
		if err := w.Reserve.Do(c.Reserve, w.Log.LeaveFirstSegment); err != nil {
			return w.refused(err)
		}
		w.LeaveFirst.Store(false)
	}
	return w.Dispatch.Throttle(ctx)
}
