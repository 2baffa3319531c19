package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Queue returns the bounds of a queue, including every earlier put. It reports false if the queue has never had a message, if it
// has had none since [Store.DeleteTopic], or if the store is closed. A deleted queue keeps its Max.
//
// Max is the queue offset of the next message, which [Batch.IfEnd] expects. The offsets before it may have lost their messages.
func (s *Store) Queue(topic string, queueID int32) (QueueInfo, bool) {
	info := QueueInfo{Topic: topic, QueueID: queueID}
	_ = s.waitQueueWritten(context.Background(), names.Queue{Topic: topic, ID: queueID}) // a stalled store has bounds too
	if s.closed.Load() {
		return info, false
	}
	q := s.queues.Lookup(topic, queueID)
	info.Min, info.Max = s.visible(q)
	return info, info.Max > 0 && !s.removals.IsDeleted(q)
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
		if err := s.waitReadable(ctx); err != nil {
			goOn := yield(QueueInfo{}, err)
			if !goOn || !errors.Is(err, ErrDiskFull) {
				return
			}
		}
		horizon := s.dispatch.Visibility.Horizon()
		for q := range s.queues.All() {
			first, end := s.dispatch.Visibility.BoundsAt(q, horizon)
			first, end = s.widen(q, max(first, min(end, s.removals.Floor(q))), end)
			if first == end && s.removals.IsDeleted(q) {
				continue
			}
			first, end = s.withGap(q, first, end)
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
	stalled := s.waitQueue(ctx, names.Queue{Topic: topic, ID: queueID})
	if stalled != nil && !errors.Is(stalled, ErrDiskFull) {
		return 0, stalled
	}
	q := s.queues.Lookup(topic, queueID)
	if q == nil {
		return 0, cmp.Or(stalled, s.unknownQueue(topic, queueID))
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	first, end := s.stored(q)
	at, err := s.offsetAt(q, ages.Since(time, s.now()), first, end)
	if err == nil && at >= end {
		at, err = s.skipGap(q, end), stalled
	}
	return at, err
}

// offsetAt searches a queue with its archive, between two queue offsets.
func (s *Store) offsetAt(q *consumequeue.Queue, search ages.Search, from, to int64) (int64, error) {
	logged, a := s.reader.Times(q, search.Clock), s.archiveOf(q)
	if a == nil {
		return search.First(logged, from, to)
	}
	archived := a.End()
	_, end := s.stored(q)
	both := func(from, to int64) (int64, int64, error) {
		if before := min(to, archived); from < before {
			if at, time, err := a.StoreTime(from, before); at < before || err != nil {
				return at, time, err
			}
		}
		return logged(max(from, archived), to)
	}
	return search.First(search.Believed(both, end), from, to)
}

// queueInfo returns the bounds of a queue, including every earlier put. A queue that may still be created is empty.
func (s *Store) queueInfo(ctx context.Context, k names.Queue) (QueueInfo, error) {
	// A full disk stalls dispatch only for a while, and what is in the queues stays readable.
	if err := s.waitQueue(ctx, k); err != nil && !errors.Is(err, ErrDiskFull) {
		return QueueInfo{}, err
	}
	return s.dispatchedInfo(k)
}

// dispatchedInfo is queueInfo without waiting for dispatch.
func (s *Store) dispatchedInfo(k names.Queue) (QueueInfo, error) {
	q := s.queues.Lookup(k.Topic, k.ID)
	if q == nil {
		if err := s.checkName(k.Topic, k.ID); err != nil {
			return QueueInfo{}, err
		}
	}
	first, end := s.visible(q)
	return QueueInfo{k.Topic, k.ID, first, end}, nil
}

// checkName returns an error that matches consumequeue.ErrName if no message can have a topic or queue id. Readers call it so
// that such a name does not pass for an empty queue. A topic that the store has is valid, because RocketMQ has stored names
// that a put refuses.
func (s *Store) checkName(topic string, queueID int32) error {
	if !names.Readable(topic) && !s.hasQueues(topic) {
		return fmt.Errorf("%w: topic %q: %s", consumequeue.ErrName, topic, names.Want)
	}
	return consumequeue.CheckName(topic, queueID)
}

func (s *Store) hasQueues(topic string) bool {
	for range s.queues.Queues(topic) {
		return true
	}
	return false
}

// unknownQueue returns the error for a queue that does not exist. It matches [ErrNotFound].
func (s *Store) unknownQueue(topic string, queueID int32) error {
	if err := s.checkName(topic, queueID); err != nil {
		return fmt.Errorf("%w: %w", ErrNotFound, err)
	}
	return ErrNotFound
}

// pastEnd reports whether a reader at the offset would miss the next put.
func (s *Store) pastEnd(q QueueInfo, offset int64) bool {
	return offset > q.Max && offset > s.nextOffset(names.Queue{Topic: q.Topic, ID: q.QueueID})
}

// nextOffset returns the queue offset of the next put, even if earlier puts are not dispatched yet.
func (s *Store) nextOffset(k names.Queue) (next int64) {
	if q := s.queues.Lookup(k.Topic, k.ID); q != nil {
		s.log.Hold(func() { next = ends.Assigned(q) })
	}
	return next
}

// visible returns the bounds of a queue as consumers see them. The queue may be nil.
func (s *Store) visible(q *consumequeue.Queue) (first, end int64) {
	first, end = s.stored(q)
	return s.withGap(q, first, end)
}

// stored is visible without the gap at the end of the queue.
func (s *Store) stored(q *consumequeue.Queue) (first, end int64) {
	first, end = s.inLog(q)
	return s.widen(q, first, end)
}

// withGap adds the gap at the end of a queue to its bounds. An empty queue stays empty.
func (s *Store) withGap(q *consumequeue.Queue, first, end int64) (int64, int64) {
	if first == end {
		first = s.skipGap(q, end)
	}
	return first, ends.Of(q, end)
}

// skipGap returns where a reader continues who has reached the end of a queue's messages. The reader stays there while
// messages can still fill the gap: those that a replica fetches again, or those of a replay that a full disk has postponed.
func (s *Store) skipGap(q *consumequeue.Queue, at int64) int64 {
	next := ends.Of(q, at)
	if next == at || s.writer.IsCopy() {
		return at
	}
	if _, end := s.log.Bounds(); !s.opts.ReadOnly && s.dispatch.Offset.Load() < min(end, s.report.LogEnd) {
		return at
	}
	return next
}

// endToFollow returns the queue offset for [FromEnd].
func (s *Store) endToFollow(k names.Queue) int64 {
	q := s.queues.Lookup(k.Topic, k.ID)
	_, end := s.stored(q)
	return s.skipGap(q, end)
}
