package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// WaitDispatched blocks until all records before the physical offset upTo are in queues and index, where every read
// sees them. It fails when dispatch is stalled, ctx ends or the store closes.
func (s *Store) WaitDispatched(ctx context.Context, upTo int64) error {
	if s.closed.Load() {
		return ErrClosed
	}
	return s.dispatch.Wait(ctx, upTo)
}

// waitReadable is [dispatch.Dispatcher.WaitReadable] for a store that may be closed or read-only.
func (s *Store) waitReadable(ctx context.Context) error {
	if s.closed.Load() {
		return ErrClosed
	}
	if s.opts.ReadOnly {
		return nil
	}
	return s.dispatch.WaitReadable(ctx)
}

// waitChanges is waitReadable that includes the changes of services, and so may wait for their sync.
func (s *Store) waitChanges(ctx context.Context) error {
	s.writer.AwaitVisible(ctx)
	return s.waitReadable(ctx)
}

// waitQueue is waitReadable for the reader of one queue. Dispatch may need seconds for other records, such as the first messages of
// many new queues. So the reader waits only if its own queue lacks a message.
func (s *Store) waitQueue(ctx context.Context, k names.Queue) error {
	if s.maySkipWait() && s.hasAllPuts(s.queues.Lookup(k.Topic, k.ID)) {
		return nil
	}
	return s.waitReadable(ctx)
}

// waitTopics is waitQueue for all queues of some topics.
func (s *Store) waitTopics(ctx context.Context, topics []string) error {
	if !s.maySkipWait() {
		return s.waitReadable(ctx)
	}
	for _, topic := range topics {
		for q := range s.queues.Queues(topic) {
			if !s.hasAllPuts(q) {
				return s.waitReadable(ctx)
			}
		}
	}
	return nil
}

// maySkipWait reports whether dispatch is behind, and hasAllPuts can tell who must wait for it. A copy or a member learns the queue
// of a record only from dispatch. The reader of a closed or stalled store must get its error.
func (s *Store) maySkipWait() bool {
	_, end := s.log.Bounds()
	return s.dispatch.Offset.Load() < end && !s.writer.EverUncounted() && !s.dispatch.Stalled() && !s.closed.Load()
}

// hasAllPuts reports whether readers see each message that has got an offset in a queue. The queue may be nil.
func (s *Store) hasAllPuts(q *consumequeue.Queue) bool {
	if q == nil {
		return true
	}
	next := q.NextOffset()
	_, end := s.dispatch.Visibility.Bounds(q)
	return next <= ends.Of(q, end)
}

// WaitDurable blocks until the record at a physical offset is on the disk, with its whole [Batch] and all earlier
// records. So a program can put with [Store.PutLoose], and answer its client after WaitDurable(ctx, result.PhysicalOffset).
//
// WaitDurable starts a sync at once, under every policy, and concurrent callers share it. It returns nil without a sync
// if the record is durable already, even if retention has deleted it. In a group, every stored record is durable.
//
// Only ctx limits the wait, not [Options].SyncTimeout. After the error of ctx or of a failed sync, the record may survive
// or not. An offset at or past the end of the log returns mappedfile.ErrOutOfRange, and so does a record or batch that a
// replica has only partly received. After [Store.Truncate], an offset stands for the record that is there now. A closed
// store returns [ErrClosed], and a read-only one mappedfile.ErrReadOnly.
func (s *Store) WaitDurable(ctx context.Context, physicalOffset int64) error {
	if err := s.checkOpenForWriting(); err != nil {
		return err
	}
	err := s.role.waitDurable(ctx, physicalOffset)
	if err != nil && !errors.Is(err, ctx.Err()) {
		return fmt.Errorf("wait for the record at physical offset %d: %w", physicalOffset, err)
	}
	return err
}

// waitWritten is waitChanges that includes the puts in the buffer of mappedfile.Staged. If those cannot be written, it still waits
// for the earlier puts, because some callers go on after an error.
func (s *Store) waitWritten(ctx context.Context) error {
	_, end := s.log.Bounds()
	return cmp.Or(s.reader.Unstage(end), s.waitChanges(ctx))
}

// waitQueueWritten is waitWritten for the reader of one queue.
func (s *Store) waitQueueWritten(ctx context.Context, k names.Queue) error {
	_, end := s.log.Bounds()
	return cmp.Or(s.reader.Unstage(end), s.waitQueue(ctx, k))
}
