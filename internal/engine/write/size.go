package write

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
)

// How long one put waits for deletion, because the disk may hang.
const (
	longestStall = 100 * time.Millisecond // then it goes on
	longestStop  = 10 * time.Second       // then it fails
)

// Limits are ends of the log.
type Limits struct {
	Wake  int64 // past it, a put wakes retention
	Stall int64 // past it, the put also waits for the deletion
	Stop  int64 // past it, no ordinary put goes on
	Full  error // for the puts that are stopped
	Stuck bool  // deletion has nothing to take, so they fail at once
}

// NoLimits holds up no put.
func NoLimits() Limits { return Limits{Wake: math.MaxInt64, Stall: math.MaxInt64, Stop: math.MaxInt64} }

// SizeWatch lets the puts enforce the size limits of retention between two rounds.
type SizeWatch struct {
	Exceeded chan struct{} // wakes retention; capacity 1
	from     atomic.Int64  // the lowest limit
	limits   atomic.Pointer[setLimits]
}

type setLimits struct {
	Limits
	moved chan struct{} // closed when the next limits are set
}

// Set moves the limits and releases the waiting puts.
func (w *SizeWatch) Set(l Limits) {
	old := w.limits.Swap(&setLimits{l, make(chan struct{})})
	w.from.Store(min(l.Wake, l.Stall, l.Stop))
	if old != nil {
		close(old.moved)
	}
}

// Err returns the error for a put at an end of the log, if that is certain to fail.
func (w *SizeWatch) Err(end int64) error {
	if l := w.limits.Load(); l.Stuck && end > l.Stop {
		return l.Full
	}
	return nil
}

// keepUp is called before a put. It starts a deletion if the log is too long.
func (w *SizeWatch) keepUp(ctx context.Context, end int64, c *change.Change) error {
	if end <= w.from.Load() || c.Admitted {
		return nil
	}
	return w.await(ctx, end, c)
}

// await waits if deletion is far behind, unless the change is urgent.
func (w *SizeWatch) await(ctx context.Context, end int64, c *change.Change) error {
	var timeout <-chan time.Time
	for {
		l := w.limits.Load()
		appends := c == ordinary || len(c.Runs) > 0
		stopped := end > l.Stop && c.Reserve == reserve.None && appends
		if stopped && l.Stuck {
			return l.Full
		}
		if stopped || end > l.Wake {
			select {
			case w.Exceeded <- struct{}{}:
			default:
			}
		}
		if !stopped {
			if !c.Urgent && end > l.Stall && timeout == nil {
				l.stall(ctx)
			}
			return nil
		}
		if timeout == nil {
			timeout = time.After(longestStop)
		}
		select {
		case <-l.moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return l.Full
		}
	}
}

func (l *setLimits) stall(ctx context.Context) {
	select {
	case <-l.moved:
	case <-ctx.Done():
	case <-time.After(longestStall):
	}
}
