package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// WaitDispatched is rocketstore.Store.WaitDispatched.
func (s *Store) WaitDispatched(ctx context.Context, upTo int64) error {
	if s.closed.Load() {
		return mappedfile.ErrClosed
	}
	return s.dispatch.Wait(ctx, upTo)
}

// WaitReadable is [dispatch.Dispatcher.WaitReadable] for a store that may be closed or read-only.
func (s *Store) WaitReadable(ctx context.Context) error {
	if s.closed.Load() {
		return mappedfile.ErrClosed
	}
	if s.Mode().OnlyReads() {
		return nil
	}
	return s.dispatch.WaitReadable(ctx)
}

// AwaitStarted blocks until all changes that have only started their sync are as durable as a put.
func (s *Store) AwaitStarted(ctx context.Context) error {
	return s.writer.AwaitSync(ctx, service.AllChanges)
}

// waitChanges is waitReadable that includes the changes of services, and so may wait for their sync.
func (s *Store) waitChanges(ctx context.Context) error {
	s.writer.AwaitVisible(ctx)
	return s.WaitReadable(ctx)
}

// WaitQueue is waitReadable for the reader of one queue. Dispatch may need seconds for other records, such as the first messages of
// many new queues. So the reader waits only if its own queue lacks a message.
func (s *Store) WaitQueue(ctx context.Context, k names.Queue) error {
	if s.MaySkipWait() && s.HasAllPuts(s.queues.Lookup(k.Topic, k.ID)) {
		return nil
	}
	return s.WaitReadable(ctx)
}

// WaitTopics is waitQueue for all queues of some topics.
func (s *Store) WaitTopics(ctx context.Context, topics []string) error {
	if !s.MaySkipWait() {
		return s.WaitReadable(ctx)
	}
	for _, topic := range topics {
		for q := range s.queues.Queues(topic) {
			if !s.HasAllPuts(q) {
				return s.WaitReadable(ctx)
			}
		}
	}
	return nil
}

// MaySkipWait reports whether dispatch is behind, and hasAllPuts can tell who must wait for it. A copy or a member learns the queue
// of a record only from dispatch. The reader of a closed or stalled store must get its error.
func (s *Store) MaySkipWait() bool {
	_, end := s.log.Bounds()
	return s.dispatch.Offset.Load() < end && !s.writer.EverUncounted() && !s.dispatch.Stalled() && !s.closed.Load()
}

// HasAllPuts reports whether readers see each message that has got an offset in a queue. The queue may be nil.
func (s *Store) HasAllPuts(q *consumequeue.Queue) bool {
	if q == nil {
		return true
	}
	next := q.NextOffset()
	_, end := s.dispatch.Visibility.Bounds(q)
	return next <= ends.Of(q, end)
}

// WaitDurable is rocketstore.Store.WaitDurable.
func (s *Store) WaitDurable(ctx context.Context, physicalOffset int64) error {
	if err := s.CheckOpenForWriting(); err != nil {
		return err
	}
	err := s.waitDurable(ctx, physicalOffset)
	if err != nil && !errors.Is(err, ctx.Err()) {
		return fmt.Errorf("wait for the record at physical offset %d: %w", physicalOffset, err)
	}
	return err
}

// WaitWritten is waitChanges that includes the puts in the buffer of mappedfile.Staged. If those cannot be written, it still waits
// for the earlier puts, because some callers go on after an error.
func (s *Store) WaitWritten(ctx context.Context) error {
	_, end := s.log.Bounds()
	return cmp.Or(s.reader.Unstage(end), s.waitChanges(ctx))
}

// WaitQueueWritten is waitWritten for the reader of one queue.
func (s *Store) WaitQueueWritten(ctx context.Context, k names.Queue) error {
	_, end := s.log.Bounds()
	return cmp.Or(s.reader.Unstage(end), s.WaitQueue(ctx, k))
}

// waitDurable blocks until no power cut can take the record at a physical offset, or a part of its batch.
func (s *Store) waitDurable(ctx context.Context, offset int64) error {
	if s.Mode().isMember() { // its log holds only what a majority has on its disks
		if _, end := s.log.Bounds(); offset < 0 || offset >= end {
			return fmt.Errorf("%w: the log of this member ends at %d", mappedfile.ErrOutOfRange, end)
		}
		return nil
	}
	if err := s.log.WaitDurable(ctx, offset); err != nil || !s.isFollower() {
		return err
	}
	end, err := s.copiedEnd(offset)
	if err != nil {
		return err
	}
	return s.log.WaitDurable(ctx, end-1)
}

// copiedEnd returns the end of the record at a physical offset, or of its batch. A replica must read it from the log,
// because its appends end anywhere.
func (s *Store) copiedEnd(offset int64) (int64, error) {
	if err := s.log.Queue().Commit(); err != nil {
		return 0, err
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	dispatched := s.dispatch.Offset.Load()
	if offset < dispatched {
		return dispatched, nil
	}
	records := s.log.NewReader(offset)
	defer records.Close()
	first, err := records.Next()
	if err != nil {
		return 0, err
	}
	if first != nil {
		span, err := batchlog.Around(s.log, s.queues.Lookup(names.BatchTopic, batchlog.HeadQueue), dispatched, records.Offset())
		if err != nil || span.State != batchlog.Unfinished {
			return max(records.Offset(), span.End), err
		}
	}
	return 0, fmt.Errorf("%w: %w; append the rest first", mappedfile.ErrOutOfRange, write.ErrTornFeed)
}
