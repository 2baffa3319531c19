package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Message returns the record at a queue offset, while [Store.MessageAt] takes a physical offset. The record is a copy that stays
// valid. Message sees every earlier put, and does not wait for later ones.
//
// The error matches [ErrNotFound] if the queue has no message there. If the offset is outside the queue, it also matches an
// [*OffsetError] with the bounds. A queue that does not exist is empty. If no message can have the topic or queue id, the error
// matches ErrNotFound and consumequeue.ErrName. Other errors are those of [Store.Get].
func (s *Store) Message(ctx context.Context, topic string, queueID int32, offset int64) (r commitlog.Record, err error) {
	req := GetRequest{Topic: topic, QueueID: queueID, Offset: offset, Max: 1}
	res, err := s.Get(ctx, req)
	if err == nil && offset >= res.Max && s.opts.Write == mappedfile.Staged {
		_ = s.waitQueueWritten(ctx, names.Queue{Topic: topic, ID: queueID}) // Get reports a failure
		res, err = s.Get(ctx, req)
	}
	defer res.Release()
	switch {
	case len(res.Offsets) > 0 && res.Offsets[0] == offset:
		r, whole := reader.CloneLent(&res.Records[0])
		if !whole {
			var e queueEntry
			var found bool
			if e, found, err = s.copyNext(s.queues.Lookup(topic, queueID), offset, offset+1, &readAhead{}); !found && err == nil {
				break
			}
			r = e.record
		}
		r.QueueOffset = offset // a light queue has offsets of its own
		return r, err
	case errors.Is(err, consumequeue.ErrName):
		return r, fmt.Errorf("%w: %w", ErrNotFound, err)
	case err != nil && res.Next-1 <= max(offset, 0): // otherwise it concerns a record after a gap
		return r, err
	case offset < res.Min || offset >= res.Max:
		return r, fmt.Errorf("%w: %w", ErrNotFound, &OffsetError{QueueInfo{topic, queueID, res.Min, res.Max}, offset})
	}
	return r, fmt.Errorf("%w: topic %q, queue %d: the message at offset %d is deleted or lost", ErrNotFound, topic, queueID, offset)
}

// Messages yields the records of a queue, from a queue offset to the current end. They are copies that stay valid;
// [Store.Get] lends records without copying. An unknown queue is empty, and deleted records are skipped. A damaged record
// yields its error, and the rest follows. [Store.Tail] also waits for new records.
//
// [FromEnd] starts at the end, as in Tail, so it yields nothing. So does an offset past the end. [FromOldest] and every
// other offset before the first message start at that message. Unlike Tail, Messages yields no [*OffsetError].
// While a full disk keeps newer messages out of the queues, the last value is [ErrDiskFull].
// In a group, [ErrNotMended] is a last value too. If no message can have the topic or queue id, the only value is
// consumequeue.ErrName, as in Tail.
func (s *Store) Messages(topic string, queueID int32, from int64) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		for e, err := range s.entries(names.Queue{Topic: topic, ID: queueID}, from) {
			if names.IsLight(topic) {
				e.record.QueueOffset = e.offset
			}
			if !yield(e.record, err) {
				return
			}
		}
	}
}

// queueEntry is a record with its offset in the queue that it was read from.
type queueEntry struct {
	record commitlog.Record
	offset int64
}

// entries is Messages with the queue offsets.
func (s *Store) entries(k names.Queue, from int64) iter.Seq2[queueEntry, error] {
	return func(yield func(queueEntry, error) bool) {
		stalled := s.waitQueue(context.Background(), k)
		if stalled != nil && !errors.Is(stalled, ErrDiskFull) {
			yield(queueEntry{}, stalled)
			return
		}
		q := s.queues.Lookup(k.Topic, k.ID)
		if q == nil {
			if err := s.checkName(k.Topic, k.ID); err != nil {
				yield(queueEntry{}, err)
				return
			}
		}
		first, end := s.stored(q)
		if from == FromEnd {
			first = end
		}
		var ahead readAhead
		var loop compactor.Loop
		defer loop.End()
		for at := max(from, first); ; at++ {
			at = s.firstFor(q, at, at)
			end = max(end, loop.Move(s.compactor, q, at))
			if at >= end {
				break
			}
			e, found, err := s.copyNext(q, at, end, &ahead)
			at = e.offset
			noMessage := !found && err == nil
			if noMessage || errors.Is(err, mappedfile.ErrOutOfRange) {
				continue
			}
			if !yield(e, err) || errors.Is(err, ErrClosed) || errors.Is(err, ErrNotMended) {
				return
			}
		}
		if stalled != nil {
			yield(queueEntry{}, stalled)
		}
	}
}

// readAhead holds the next records of an archive for a loop, because each read there needs system calls.
type readAhead struct {
	entries []queueEntry
	cuts    int // truncations when they were read
}

// copyNext is copyRecord that passes over a gap of an archive, up to the queue offset end. The entry says how far it got.
func (s *Store) copyNext(q *consumequeue.Queue, at, end int64, ahead *readAhead) (e queueEntry, found bool, err error) {
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	a := s.archiveAt(q, at)
	e.offset = at
	if a == nil {
		if e.record, found, err = s.copyRecord(q, at); found || !s.inTiered(q, at) {
			return e, found, err
		}
		a = s.tiered.Archive(q) // retention has overtaken the read
	}
	if cuts := len(s.cuts.list); len(ahead.entries) == 0 || ahead.entries[0].offset < at || ahead.cuts != cuts {
		spare := spares.Get().(*spare)
		defer spares.Put(spare)
		b := &spare.archived
		b.Reset(32, 64<<10, nil)
		e.offset, err = a.Read(at, end, b) // after some records, the next read repeats the error
		*ahead = readAhead{make([]queueEntry, len(b.Records)), cuts}
		for i := range b.Records {
			ahead.entries[i] = queueEntry{b.Records[i].Clone(), b.Offsets[i]}
		}
	}
	if len(ahead.entries) > 0 {
		e, ahead.entries = ahead.entries[0], ahead.entries[1:]
		return e, true, nil
	}
	if err == nil {
		e.offset--
	}
	return e, false, err
}

// copyRecord returns a copy of the record at a queue offset. A filler unit has no record and is not an error.
func (s *Store) copyRecord(q *consumequeue.Queue, at int64) (r commitlog.Record, found bool, err error) {
	if at < s.removals.Floor(q) {
		return r, false, mappedfile.ErrOutOfRange
	}
	u, err := q.Get(at)
	if err != nil || u.IsFiller() {
		return r, false, err
	}
	s.reader.Prefetch(q, at)
	r, err = s.reader.CloneOf(q, at, &u)
	return r, err == nil, err
}
