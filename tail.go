package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/watch"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Starting points that [Store.Tail] and [Store.Messages] accept instead of a queue offset.
const (
	// FromOldest starts at the oldest message that the queue still holds.
	FromOldest int64 = -1
	// FromEnd starts with the first message that is put after the loop begins.
	FromEnd int64 = -2
)

// OffsetError reports a queue offset outside its queue.
type OffsetError struct {
	QueueInfo       // the queue and its bounds at that time
	Offset    int64 // below Min: retention deleted the message; above Max: the queue has not reached it
}

func (e *OffsetError) Error() string {
	if e.Offset < e.Min {
		return fmt.Sprintf("topic %q, queue %d: offset %d is before the start of the queue at %d", e.Topic, e.QueueID, e.Offset, e.Min)
	}
	return fmt.Sprintf("topic %q, queue %d: offset %d is past the end of the queue at %d", e.Topic, e.QueueID, e.Offset, e.Max)
}

// Tail yields the records of a queue like [Store.Messages], and then waits for new ones. It starts at the queue offset
// from, at [FromOldest] or at [FromEnd]. The records are copies that stay valid. To resume after a record, pass its
// QueueOffset plus one. A slow reader never holds up a put.
//
// A topic or queue that does not exist yet counts as empty, so a reader may start before the first message.
//
// After these errors Tail continues with the next readable message, unless the loop breaks:
//   - an [*OffsetError] with Offset below Min: retention deleted messages before this reader reached them, or from is
//     another negative number;
//   - an error that matches [ErrCorrupt]: one record is damaged.
//
// Every other error is the last value, and Tail never ends without one:
//   - an [*OffsetError] with Offset above Max: from is past the end of the queue;
//   - consumequeue.ErrName: no message can have this topic or queue id;
//   - [ErrTruncated]: [Store.Truncate] removed a message that this reader has passed;
//   - the error of ctx, or [ErrClosed];
//   - mappedfile.ErrReadOnly after the last message of a read-only store, which never sees new ones.
func (s *Store) Tail(ctx context.Context, topic string, queueID int32, from int64) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		t := tailer{store: s, queue: names.Queue{Topic: topic, ID: queueID}, yield: yield, cuts: s.Truncations()}
		if err := t.run(ctx, from); err != nil {
			yield(commitlog.Record{}, err)
		}
	}
}

// tailer is the state of one loop over [Store.Tail].
type tailer struct {
	store *Store
	queue names.Queue
	yield func(commitlog.Record, error) bool
	cuts  int // truncations that the reader has checked
	ahead readAhead
}

// run yields records until the loop breaks, and then returns nil. Otherwise it returns the final error.
func (t *tailer) run(ctx context.Context, from int64) error {
	s := t.store
	leave := s.dispatch.Follow()
	defer leave()
	at, err := t.startOffset(ctx, from)
	reportGap := from != FromOldest
	var loop compactor.Loop
	defer loop.End()
	for ; err == nil; err = ctx.Err() {
		if s.closed.Load() {
			return ErrClosed
		}
		q := s.queues.Lookup(t.queue.Topic, t.queue.ID)
		loop.Move(s.compactor, q, at)
		first, end := s.stored(q)
		if at >= end {
			if t.passedCut(at) {
				return ErrTruncated
			}
			if s.opts.ReadOnly {
				return fmt.Errorf("wait for new messages: %w", mappedfile.ErrReadOnly)
			}
			t.sleep(ctx, at)
			continue
		}
		first = s.firstFor(q, at, first)
		if at >= first || s.archiveAt(q, at) != nil {
			cuts := t.cuts
			e, found, err := s.copyNext(q, at, end, &t.ahead)
			if t.passedCut(at) {
				return ErrTruncated
			} else if t.cuts != cuts {
				t.ahead = readAhead{}
				continue // the record may be gone
			}
			if !errors.Is(err, mappedfile.ErrOutOfRange) {
				if err != nil && !errors.Is(err, ErrCorrupt) {
					return err
				}
				e.record.QueueOffset = e.offset // a light queue has offsets of its own
				hasNews := found || err != nil
				if hasNews && !t.yield(e.record, err) {
					return nil
				}
				at, reportGap = e.offset+1, true
				continue
			}
			first = max(s.firstKept(q), at+1)
		}
		if reportGap && !t.yield(commitlog.Record{}, &OffsetError{QueueInfo{t.queue.Topic, t.queue.ID, first, ends.Of(q, end)}, at}) {
			return nil
		}
		at = first
	}
	return err
}

// sleep blocks until the queue may hold a queue offset, or something else needs the reader's attention.
func (t *tailer) sleep(ctx context.Context, at int64) {
	s, k := t.store, t.queue
	sleeper := s.dispatch.Tails.Add(1, func(int) watch.Place { return watch.Place{Topic: k.Topic, QueueID: k.ID, Offset: at} })
	defer sleeper.Remove()
	if _, end := s.stored(s.queues.Lookup(k.Topic, k.ID)); end <= at && s.Truncations() == t.cuts {
		sleeper.Sleep(ctx)
	}
}

// passedCut reports whether a truncation since the last call has ended the queue before a queue offset.
func (t *tailer) passedCut(at int64) bool {
	for _, cut := range t.store.cuts.all()[t.cuts:] {
		if end, ok := cut[t.queue]; ok && end < at {
			return true
		}
		t.cuts++
	}
	return false
}

// startOffset checks the arguments of Tail and returns the first queue offset to read.
func (t *tailer) startOffset(ctx context.Context, from int64) (int64, error) {
	info, err := t.store.queueInfo(ctx, t.queue)
	switch {
	case err != nil:
		return 0, err
	case from == FromOldest:
		return info.Min, ctx.Err()
	case from == FromEnd:
		return t.store.endToFollow(t.queue), ctx.Err()
	case t.store.pastEnd(info, from):
		return 0, &OffsetError{info, from}
	}
	return from, ctx.Err()
}
