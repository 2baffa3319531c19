package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
)

// FinishedTimers reads the log from a physical offset to its end. The returned function reports whether a record of that
// range is in the timer topic and does not wait: it was delivered, cancelled or written again, or it is a recall.
// The deletion of its topic does not finish a timer; see [Dir.Catalog] for that.
func (d *Dir) FinishedTimers(ctx context.Context, from int64) (finished func(*commitlog.Record) bool, err error) {
	return timers.Finished(ctx, d.configured(), from)
}

// Waiting reads the state of the timer and of POP consumption. Its memory grows with the number of waiting messages.
func (d *Dir) Waiting(ctx context.Context) (*timers.Waiting, error) {
	return timers.ReadWaiting(ctx, d.configured())
}
