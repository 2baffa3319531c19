package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// OffsetAt is rocketstore.Store.OffsetAt.
func (s *Store) OffsetAt(ctx context.Context, topic string, queueID int32, time int64) (int64, error) {
	stalled := s.WaitQueue(ctx, names.Queue{Topic: topic, ID: queueID})
	if stalled != nil && !errors.Is(stalled, syscall.ENOSPC) {
		return 0, stalled
	}
	q := s.queues.Lookup(topic, queueID)
	if q == nil {
		return 0, cmp.Or(stalled, s.unknownQueue(topic, queueID))
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	first, end := s.Stored(q)
	at, err := s.offsetAt(q, ages.Since(time, s.Now()), first, end)
	if err == nil && at >= end {
		at, err = s.SkipGap(q, end), stalled
	}
	return at, err
}

// offsetAt searches a queue with its archive, between two queue offsets.
func (s *Store) offsetAt(q *consumequeue.Queue, search ages.Search, from, to int64) (int64, error) {
	logged, a := s.reader.Times(q, search.Clock), s.ArchiveOf(q)
	if a == nil {
		return search.First(logged, from, to)
	}
	archived := a.End()
	_, end := s.Stored(q)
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

// CheckName returns an error that matches consumequeue.ErrName if no message can have a topic or queue id. Readers call it so
// that such a name does not pass for an empty queue. A topic that the store has is valid, because RocketMQ has stored names
// that a put refuses.
func (s *Store) CheckName(topic string, queueID int32) error {
	if len(topic) <= names.MaxQueueTopic && !names.Readable(topic) && !s.hasQueues(topic) {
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

// unknownQueue returns the error for a queue that does not exist. It matches rocketstore.ErrNotFound.
func (s *Store) unknownQueue(topic string, queueID int32) error {
	if err := s.CheckName(topic, queueID); err != nil {
		return fmt.Errorf("%w: %w", reader.ErrNotFound, err)
	}
	return reader.ErrNotFound
}

// NextOffset returns the queue offset of the next put, even if earlier puts are not dispatched yet.
func (s *Store) NextOffset(k names.Queue) (next int64) {
	if q := s.queues.Lookup(k.Topic, k.ID); q != nil {
		s.log.Hold(func() { next = ends.Assigned(q) })
	}
	return next
}

// Visible returns the bounds of a queue as consumers see them. The queue may be nil.
func (s *Store) Visible(q *consumequeue.Queue) (first, end int64) {
	first, end = s.Stored(q)
	return s.WithGap(q, first, end)
}

// Stored is visible without the gap at the end of the queue.
func (s *Store) Stored(q *consumequeue.Queue) (first, end int64) {
	first, end = s.InLog(q)
	return s.Widen(q, first, end)
}

// WithGap adds the gap at the end of a queue to its bounds. An empty queue stays empty.
func (s *Store) WithGap(q *consumequeue.Queue, first, end int64) (int64, int64) {
	if first == end {
		first = s.SkipGap(q, end)
	}
	return first, ends.Of(q, end)
}

// SkipGap returns where a reader continues who has reached the end of a queue's messages. The reader stays there while
// messages can still fill the gap: those that a replica fetches again, or those of a replay that a full disk has postponed.
func (s *Store) SkipGap(q *consumequeue.Queue, at int64) int64 {
	next := ends.Of(q, at)
	if next == at || s.isFollower() {
		return at
	}
	if _, end := s.log.Bounds(); !s.Mode().OnlyReads() && s.dispatch.Offset.Load() < min(end, s.report.LogEnd) {
		return at
	}
	return next
}

// FirstKept returns the first queue offset that retention has left. It deletes the log before it raises the minimum of a queue.
func (s *Store) FirstKept(q *consumequeue.Queue) int64 {
	if s.ArchiveOf(q) == nil {
		start, _ := s.log.Bounds()
		if first, err := q.MinFor(start); err == nil {
			return s.withKept(q, first)
		}
	}
	first, _ := s.Stored(q)
	return first
}

// InLog returns the bounds of a queue in the log and the kept files. That is without its archive, without removed messages, and
// without a batch that is only partly dispatched. The queue may be nil.
func (s *Store) InLog(q *consumequeue.Queue) (first, end int64) {
	first, end = s.unremoved(q)
	return max(first, min(end, s.removals.Floor(q))), end
}

// unremoved is InLog as if nothing were removed.
func (s *Store) unremoved(q *consumequeue.Queue) (first, end int64) {
	first, end = s.dispatch.Visibility.Bounds(q)
	if _, isKept := s.reader.KeptOf(q); isKept { // damage may have shortened the queue
		inLog := s.reader.FirstInLog(q)
		first, end = max(first, inLog), max(end, inLog)
	}
	return s.withKept(q, first), end
}

// withKept lowers the first offset of a queue in the log to the first that the kept files serve.
func (s *Store) withKept(q *consumequeue.Queue, first int64) int64 {
	if k, ok := s.reader.KeptOf(q); ok && k.First < k.End() {
		return min(first, k.First)
	}
	return first
}

// Held is InLog with the single messages that retention has kept for a service.
func (s *Store) Held(q *consumequeue.Queue) (first, end int64) {
	_, end = s.unremoved(q)
	first, _ = s.reader.BoundsOf(q)
	return min(end, max(first, s.removals.Floor(q))), end
}

func bounds(q *consumequeue.Queue) (first, end int64) {
	if q == nil {
		return 0, 0
	}
	return q.Bounds()
}

// CheckPlace refuses a queue offset that no message can have.
func CheckPlace(topic string, queueID int32, offset int64) error {
	if err := names.CheckTopic(topic); err != nil {
		return err
	}
	if queueID < 0 || offset < 0 {
		return fmt.Errorf("queue id %d, offset %d: want 0 or more for both", queueID, offset)
	}
	return nil
}
