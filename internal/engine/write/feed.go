package write

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/recovery"
)

// feed counts what a replica has received, so that its own next put gets the right queue offset.
type feed struct {
	received atomic.Int64 // calls of Recount
	counted  atomic.Int64 // value of received when continueFeed last finished
	mu       sync.Mutex   // held by continueFeed
}

// Recount makes the next put take its queue offset from dispatch, because the log has records that no put has counted.
func (w *Writer) Recount() { w.feed.received.Add(1) }

// Uncounted reports whether the log may have records that the store's next queue offsets do not include.
func (w *Writer) Uncounted() bool { return w.feed.received.Load() != w.feed.counted.Load() }

// EverUncounted reports whether Uncounted has been true since the store was opened.
func (w *Writer) EverUncounted() bool { return w.feed.received.Load() > 0 }

// AppendRaw appends bytes of another log at their physical offset.
func (w *Writer) AppendRaw(ctx context.Context, offset int64, b []byte) error {
	if w.Propose == nil { // a member must not wait for deletion, because deletion waits for these bytes
		w.Postponed.Add(postponed.Groups)                   // their offsets may arrive before their messages
		if _, err := w.AwaitRoom(ctx, nil, 0); err != nil { // the master has decided what one write may hold
			return err
		}
	}
	if err := w.Dispatch.Throttle(ctx); err != nil {
		return err
	}
	if err := w.Postponed.RunThrough(postponed.Marker); err != nil {
		return err
	}
	defer w.Recount()
	if err := w.fillBefore(ctx, offset); err != nil {
		return err
	}
	return w.refused(w.Log.AppendRaw(ctx, offset, b, true))
}

// fillBefore lets an empty log start in the middle of a segment. Readers start at a segment's first byte, so it fills
// the gap with records that count as rolled back.
func (w *Writer) fillBefore(ctx context.Context, offset int64) error {
	const most = 1 << 20 // bytes at a time
	from := offset - offset%w.Log.SegmentSize()
	if _, end := w.Log.Bounds(); from == offset || len(w.Log.Queue().Segments()) > 0 || end == offset {
		return nil
	}
	if offset-from < commitlog.MinRecordSize {
		return fmt.Errorf("%w: no record starts at %d", commitlog.ErrNotAtEnd, offset)
	}
	for from < offset {
		to := offset
		if to-from > most+commitlog.MinRecordSize {
			to = from + most
		}
		if err := w.Log.AppendRaw(ctx, from, recovery.Fillers(from, to, 0), false); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// continueFeed makes new messages continue after the queue offsets that a replica has received.
func (w *Writer) continueFeed(ctx context.Context) error {
	w.feed.mu.Lock()
	defer w.feed.mu.Unlock()
	received := w.feed.received.Load()
	if received == w.feed.counted.Load() {
		return nil
	}
	if w.Dispatch.HoldsBack() {
		return dispatch.ErrHeldBack // their queue offsets are not known yet
	}
	_, end := w.Log.Bounds()
	if err := w.Dispatch.Wait(ctx, end); err != nil {
		return err
	}
	if at := w.Dispatch.Offset.Load(); at < end {
		return fmt.Errorf("%w at %d: append the rest, or reopen the store", ErrTornFeed, at)
	}
	w.Log.Hold(func() {
		for q := range w.Queues.All() {
			_, next := q.Bounds()
			q.SetNext(max(next, q.NextOffset()))
		}
		if w.Tx != nil {
			w.Numbers.Next = max(w.Numbers.Next, w.Tx.States.Next())
		}
	})
	w.feed.counted.Store(received)
	return nil
}

// ErrTornFeed refuses work that needs the rest of a record or a batch.
var ErrTornFeed = errors.New("the log of this replica ends inside a record or a batch")
