package write

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/internal/engine/change"
)

// A record holds its offsets in light queues as text, so its size depends on them: offset 10 takes a byte more than offset 9. The log
// needs the size to place the record, so these offsets are chosen before the log takes it. The encoder leaves room for the longest
// numbers. [change.Numbering] fills them in, and closes up the unused room.
//
// Two changes for the same light queue must enter the log in the order of their offsets. So they take turns, from the choice of the
// offsets until their place in the log is fixed. A turn ends before the sync or the group's answer, so such changes still share syncs
// and raft entries. The rule lives here so that it holds for every service. A change without light queues takes no turn, so a
// plain put takes no further lock.

// appendLight is append for a change that adds to light queues.
func (w *Writer) appendLight(ctx context.Context, c *change.Change) error {
	if err := w.prepare(ctx, c); err != nil { // before the turn, because it may wait for a delivery
		return err
	}
	keys, err := c.Light.Find(c)
	if err != nil {
		return err
	}
	w.chargeLight(c)
	turn := w.lightTurns.Join(keys)
	defer turn.Release()
	turn.Await()
	w.Log.Hold(c.Light.Assign)
	if err := c.Light.Write(); err != nil {
		return err
	}
	c.Light.AdvanceWithRuns()
	if c.Whole {
		return w.appendWhole(ctx, c)
	}
	return w.appendRuns(ctx, c, false)
}

// proposeLight is applyAsMember for a change that adds to light queues.
func (w *Writer) proposeLight(ctx context.Context, c *change.Change) error {
	keys, err := c.Light.Find(c)
	if err != nil {
		return err
	}
	w.chargeLight(c)
	defer w.locks.Unlock(w.locks.Lock(c))
	if err := w.checkEnds(ctx, c); err != nil {
		return err
	}
	turn := w.lightTurns.Join(keys)
	defer turn.Release()
	ctx = turn.AwaitWithin(ctx)
	w.Log.Hold(func() {
		c.Light.Assign()
		c.Light.Advance(1)
	})
	if err = c.Light.Write(); err == nil {
		err = w.Propose(ctx, c)
	}
	if err != nil && !turn.Passed() { // a later failure ends the term, and the next one restores the offsets
		w.Log.Hold(func() { c.Light.Advance(-1) })
	}
	return err
}

// HoldOffsets calls f while no change gets queue offsets.
func (w *Writer) HoldOffsets(f func()) {
	turn := w.lightTurns.Join(math.MaxUint64)
	defer turn.Release()
	turn.Await()
	w.Log.Hold(f)
}
