package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Starting points that [Store.Tail] and [Store.Messages] accept instead of a queue offset.
const (
	// FromOldest starts at the oldest message that the queue still holds.
	FromOldest int64 = -1
	// FromEnd starts with the first message that is put after the loop begins.
	FromEnd int64 = assembly.FromEnd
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
		if err := s.tail(ctx, names.Queue{Topic: topic, ID: queueID}, from, yield); err != nil {
			yield(commitlog.Record{}, err)
		}
	}
}

// tail polls one queue until the loop breaks, and then returns nil. Otherwise it returns the final error.
func (s *Store) tail(ctx context.Context, k names.Queue, from int64, yield func(commitlog.Record, error) bool) error {
	defer s.core().Dispatch().Follow()()
	p := poller{store: s, requests: []GetRequest{{Topic: k.Topic, QueueID: k.ID}}, cuts: s.core().Truncations()}
	next := &p.requests[0].Offset
	var err error
	if *next, err = s.startOffset(ctx, k, from); err != nil {
		return err
	}
	var loop compactor.Loop
	defer loop.End()
	var copies []commitlog.Record
	for reportGap := from != FromOldest; ; {
		loop.Move(s.core().Compactor(), s.core().Queues().Lookup(k.Topic, k.ID), *next)
		if err := p.await(ctx); err != nil {
			return err
		}
		res := &p.results[0]
		err := res.Err
		if err == nil {
			copies, *next, err = s.copyResult(k, &res.GetResult, copies[:0])
		}
		_, isGap := asGap(err)
		switch {
		case isGap && !reportGap:
			continue
		case isGap, errors.Is(err, ErrCorrupt):
			var failed commitlog.Record
			if !isGap {
				failed.QueueOffset = *next - 1
			}
			if !yield(failed, err) {
				return nil
			}
			reportGap = true
			continue
		case err != nil:
			return err
		}
		q := s.core().Queues().Lookup(k.Topic, k.ID)
		for i := range copies {
			at := copies[i].QueueOffset
			if i > 0 && !p.isCurrent(ctx, q, at) {
				*next = copies[i-1].QueueOffset + 1
				break
			}
			loop.Move(s.core().Compactor(), q, at)
			if !yield(copies[i], nil) {
				return nil
			}
			reportGap = true
		}
	}
}

// startOffset checks the arguments of Tail and returns the first queue offset to read.
func (s *Store) startOffset(ctx context.Context, k names.Queue, from int64) (int64, error) {
	info, err := s.queueInfo(ctx, k)
	switch {
	case err != nil:
		return 0, err
	case from == FromOldest:
		return info.Min, nil
	case from == FromEnd:
		return s.endToFollow(k), nil
	}
	return from, nil
}

// copyResult appends copies of lent records and releases them, so that a slow reader keeps no deleted segment on the disk.
// next is the queue offset to read on from. With an error there are no copies, and next follows the record that has failed.
func (s *Store) copyResult(k names.Queue, res *GetResult, copies []commitlog.Record) (_ []commitlog.Record, next int64, err error) {
	defer res.Release()
	for i, at := range res.Offsets {
		r, whole := reader.CloneLent(&res.Records[i])
		if !whole && i > 0 {
			return copies, at, nil
		}
		if !whole { // another program has cut the file, and only a read that copies can tell what is left
			e, found, err := s.core().CopyNext(s.core().Queues().Lookup(k.Topic, k.ID), at, at+1, &assembly.ReadAhead{})
			if errors.Is(err, mappedfile.ErrOutOfRange) { // the next poll reports the gap
				return copies, at, nil
			}
			if !found {
				return copies, at + 1, err
			}
			r = e.Record
		}
		r.QueueOffset = at // a light queue has offsets of its own
		copies = append(copies, r)
	}
	return copies, res.Next, nil
}

// isCurrent reports whether a copy from the last poll may still be yielded. The loop's body may have run for long since.
func (p *poller) isCurrent(ctx context.Context, q *consumequeue.Queue, at int64) bool {
	s := p.store.core()
	if ctx.Err() != nil || s.IsClosed() || s.Truncations() != p.cuts {
		return false
	}
	first, _ := s.Stored(q)
	return at >= s.FirstFor(q, at, first) || s.ArchiveAt(q, at) != nil
}
