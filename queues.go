package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Queue returns the bounds of a queue, including every earlier put. It reports false if the queue has never had a message, if it
// has had none since [Store.DeleteTopic], or if the store is closed. A deleted queue keeps its Max.
//
// Max is the queue offset of the next message, which [Batch.IfEnd] expects. The offsets before it may have lost their messages.
func (s *Store) Queue(topic string, queueID int32) (QueueInfo, bool) {
	info := QueueInfo{Topic: topic, QueueID: queueID}
	_ = s.core().WaitQueueWritten(context.Background(), names.Queue{Topic: topic, ID: queueID}) // a stalled store has bounds too
	if s.core().IsClosed() {
		return info, false
	}
	q := s.core().Queues().Lookup(topic, queueID)
	info.Min, info.Max = s.core().Visible(q)
	return info, info.Max > 0 && !s.core().Removals().IsDeleted(q)
}

// QueueInfo holds the name and bounds of a queue, where Max is the next queue offset and not the last one. The queue is empty if
// Min equals Max.
type QueueInfo struct {
	Topic   string
	QueueID int32
	Min     int64 // queue offset of the first message
	Max     int64 // queue offset of the next new message: the last offset plus one
}

// Queues yields the queues by topic and then by id, without those of deleted topics.
// It sees every message whose put returned before the call.
// While a full disk keeps messages out of the queues, [ErrDiskFull] comes first, and the queues follow without them.
func (s *Store) Queues(ctx context.Context) iter.Seq2[QueueInfo, error] {
	return func(yield func(QueueInfo, error) bool) {
		if err := s.core().WaitReadable(ctx); err != nil {
			goOn := yield(QueueInfo{}, err)
			if !goOn || !errors.Is(err, ErrDiskFull) {
				return
			}
		}
		horizon := s.core().Dispatch().Visibility.Horizon()
		for q := range s.core().Queues().All() {
			first, end := s.core().Dispatch().Visibility.BoundsAt(q, horizon)
			first, end = s.core().Widen(q, max(first, min(end, s.core().Removals().Floor(q))), end)
			if first == end && s.core().Removals().IsDeleted(q) {
				continue
			}
			first, end = s.core().WithGap(q, first, end)
			if !yield(QueueInfo{q.Topic(), q.ID(), first, end}, nil) {
				return
			}
		}
	}
}

// OffsetAt returns the queue offset of the first message stored at or after a time (ms), or the end of the queue if
// all messages are older. It returns [ErrNotFound] for an unknown queue. While a full disk keeps messages out of the
// queues, it returns [ErrDiskFull] if the answer may be among them. If no message can have the topic or queue id, the error also
// matches consumequeue.ErrName.
//
// Store times need not be sorted. A message that is dated in the future counts with the time of the next record that is not,
// unless the time that you ask for is in the future too.
func (s *Store) OffsetAt(ctx context.Context, topic string, queueID int32, time int64) (int64, error) {
	return s.core().OffsetAt(ctx, topic, queueID, time)
}

// queueInfo returns the bounds of a queue, including every earlier put. A queue that may still be created is empty.
func (s *Store) queueInfo(ctx context.Context, k names.Queue) (QueueInfo, error) {
	// A full disk stalls dispatch only for a while, and what is in the queues stays readable.
	if err := s.core().WaitQueue(ctx, k); err != nil && !errors.Is(err, ErrDiskFull) {
		return QueueInfo{}, err
	}
	return s.dispatchedInfo(k)
}

// dispatchedInfo is queueInfo without waiting for dispatch.
func (s *Store) dispatchedInfo(k names.Queue) (QueueInfo, error) {
	q := s.core().Queues().Lookup(k.Topic, k.ID)
	if q == nil {
		if err := s.core().CheckName(k.Topic, k.ID); err != nil {
			return QueueInfo{}, err
		}
	}
	first, end := s.core().Visible(q)
	return QueueInfo{k.Topic, k.ID, first, end}, nil
}

// pastEnd reports whether a reader at the offset would miss the next put.
func (s *Store) pastEnd(q QueueInfo, offset int64) bool {
	return offset > q.Max && offset > s.core().NextOffset(names.Queue{Topic: q.Topic, ID: q.QueueID})
}

// endToFollow returns the queue offset for [FromEnd].
func (s *Store) endToFollow(k names.Queue) int64 {
	q := s.core().Queues().Lookup(k.Topic, k.ID)
	_, end := s.core().Stored(q)
	return s.core().SkipGap(q, end)
}

// Message returns the record at a queue offset. The record is a copy that stays valid.
// Message sees every earlier put, and does not wait for later ones.
//
// The error matches [ErrNotFound] if the queue has no message there. If the offset is outside the queue, it also matches an
// [*OffsetError] with the bounds. A queue that does not exist is empty. If no message can have the topic or queue id, the error
// matches ErrNotFound and consumequeue.ErrName. Other errors are those of [Store.Get].
func (s *Store) Message(ctx context.Context, topic string, queueID int32, offset int64) (r commitlog.Record, err error) {
	req := GetRequest{Topic: topic, QueueID: queueID, Offset: offset, Max: 1}
	res, err := s.Get(ctx, req)
	if err == nil && offset >= res.Max && s.core().IsStaged() {
		_ = s.core().WaitQueueWritten(ctx, names.Queue{Topic: topic, ID: queueID}) // Get reports a failure
		res, err = s.Get(ctx, req)
	}
	defer res.Release()
	switch {
	case len(res.Offsets) > 0 && res.Offsets[0] == offset:
		var room [1]commitlog.Record
		copies, _, err := s.copyResult(names.Queue{Topic: topic, ID: queueID}, &res, room[:0])
		if len(copies) > 0 || err != nil {
			return room[0], err
		}
	case errors.Is(err, consumequeue.ErrName):
		return r, fmt.Errorf("%w: %w", ErrNotFound, err)
	case err != nil && res.Next-1 <= max(offset, 0): // otherwise it concerns a record after a gap
		return r, err
	case offset < res.Min || offset >= res.Max:
		return r, fmt.Errorf("%w: %w", ErrNotFound, &OffsetError{QueueInfo{topic, queueID, res.Min, res.Max}, offset})
	}
	return r, fmt.Errorf("%w: topic %.300q, queue %d: the message at offset %d is deleted or lost", ErrNotFound, topic, queueID, offset)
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
		for e, err := range s.core().Entries(names.Queue{Topic: topic, ID: queueID}, from) {
			if names.IsLight(topic) {
				e.Record.QueueOffset = e.Offset
			}
			if !yield(e.Record, err) {
				return
			}
		}
	}
}
