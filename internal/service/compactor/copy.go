package compactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// copyAll copies the dispatched messages of some queues. It passes the result for each one to then, and returns what that makes of them.
func (s *Service) copyAll(ctx context.Context, queues []*queue, then func(*queue, error) error) error {
	return s.copyBefore(ctx, queues, math.MaxInt64, then)
}

// copyBefore is copyAll for the messages before a physical offset.
func (s *Service) copyBefore(ctx context.Context, queues []*queue, before int64, then func(*queue, error) error) error {
	if len(queues) == 0 || s.unreadable != nil {
		return nil
	}
	return s.copying.Do(ctx, func() error {
		if s.closed.Load() {
			return mappedfile.ErrClosed
		}
		// The sync follows the bounds. So no power cut can take back a copied message, a part of its batch, or a trim that was skipped.
		spans, work := make(map[*queue][2]int64, len(queues)), false
		for _, q := range queues {
			_ = q.log.Flush() // it reports a failure of the past, which next takes into account
			_, end := q.logged()
			if before < math.MaxInt64 && q.source() != nil {
				if need, err := q.source().MinFor(before); err == nil {
					end = min(end, need)
				}
			}
			from := q.next()
			spans[q] = [2]int64{from, end}
			work = work || from < end
		}
		if work {
			if err := s.opts.Sync(); err != nil {
				return err
			}
			if s.maxGarbage.Load() > 0 {
				defer s.lookForGarbage()
			}
		}
		return each(queues, func(q *queue) error { return then(q, q.copy(ctx, spans[q][0], spans[q][1])) })
	})
}

// next returns the first queue offset that may need a copy.
func (q *queue) next() int64 {
	first, _ := q.logged()
	end := q.copied()
	if end == q.skipped.from {
		end = max(end, q.skipped.to)
	}
	return max(end, first, q.floor())
}

func (q *queue) copy(ctx context.Context, from, to int64) (err error) {
	if from >= to {
		return nil
	}
	keyless, last := 0, q.copied()
	add := func(e *compactlog.Entry) bool {
		switch {
		case e.Err != nil && q.opts.Member != nil && !q.running.Load():
			err = fmt.Errorf("queue offset %d: %w", e.QueueOffset, reader.ErrNotMended)
		case len(e.Raw) == 0:
			q.opts.Logger.Error("a damaged message is left out of its compacted queue", "queue", q.name, "offset", e.QueueOffset, "err", e.Err)
		case compactlog.Key(&e.Record) == nil:
			keyless++
		default:
			last = e.QueueOffset + 1
			if err = q.log.Append(e.Raw, e.TagsCode); err != nil {
				err = fmt.Errorf("copy queue offset %d: %w", e.QueueOffset, err)
			}
		}
		return true
	}
	for at := from; at < to && err == nil; at++ {
		failure := q.readLogged(at, add)
		err = cmp.Or(err, failure, ctx.Err())
	}
	if keyless > 0 {
		q.opts.Logger.Error("messages without a key are left out of their compacted queue", "queue", q.name, "messages", keyless, "from", from)
	}
	if err = cmp.Or(q.log.Flush(), err); err == nil {
		q.skipped.from, q.skipped.to = last, to
	}
	return err
}

// sync also fails if the sync of a round has just failed, and has dropped the new copies.
func (q *queue) sync() error {
	_ = q.dropPosition(q.floor()) // a full disk must not hold retention up

	// After a failed sync, the log refuses appends until the next Flush. So both run.
	return cmp.Or(q.log.Sync(), q.log.Flush())
}

func (s *Service) copyNew(ctx context.Context) error {
	return s.copyAll(ctx, s.compacted(), func(q *queue, err error) error { return errors.Join(err, q.log.Rest()) })
}

// Checkpoint makes the copies of all dispatched messages durable. RocketMQ copies only what follows the store's checkpoint.
func (s *Service) Checkpoint(ctx context.Context) error {
	if err := s.listQueues(); err != nil {
		s.opts.Logger.Warn("the table of topics lacks queues of a compacted topic", "err", err)
	}
	err := s.copyAll(ctx, s.compacted(), func(q *queue, err error) error {
		_, never := errors.AsType[*commitlog.LimitError](err)
		if never || errors.Is(err, reader.ErrNotMended) { // retention reports it, and the store must still close
			err = nil
		}
		_ = s.opts.Reserve.Do(reserve.Completing, q.log.SaveUnits) // the records are safe without those files

		// What was copied before a failure must be durable too.
		return errors.Join(err, q.sync())
	})
	if err != nil {
		return err
	}
	return s.takeInventory(ctx, 0)
}

// Secure returns nil once the compaction logs no longer need the commit log before d.Before.
func (s *Service) Secure(ctx context.Context, d service.Deletion) error {
	before := d.Before
	if known := s.knownUpTo.Load(); known != nil && before > *known {
		return errPolicyUnknown
	}
	_ = s.listQueues() // a checkpoint reports a failure, which must not keep a full disk full
	if err := s.copyDue(ctx, d); err != nil {
		return err
	}
	err := each(s.all(), func(q *queue) error {
		if !q.hasBelow(q.floor()) {
			return nil
		}
		// The service of removals knows only the last removal. An earlier one may expire now, and must hold even if a cut takes the last.
		err := s.rewriting.Do(ctx, func() error { return q.remove(ctx, q.floor(), true) })
		if _, at := s.opts.Removals.ArchiveFloor(q.source()); at < before || !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		return nil
	})
	return cmp.Or(err, s.takeInventory(ctx, before)) // also after a failure, because other queues may have changed
}

// copyDue copies at least the messages before d.Before. Later ones make no room, so they get nothing of the reserve, even if
// only this copy fills the disk.
func (s *Service) copyDue(ctx context.Context, d service.Deletion) error {
	upTo := int64(math.MaxInt64)
	if d.Tight {
		upTo = d.Before
	}
	check := func(q *queue, err error) error {
		err = errors.Join(err, q.sync()) // the copies before a failure may be enough
		if err == nil || q.source() == nil {
			return nil
		}
		if need, failure := q.source().MinFor(d.Before); failure == nil && q.log.Sync() == nil && q.next() >= need {
			return nil // a full disk gets room from the segments that are copied
		}
		return fmt.Errorf("old segments stay until their messages are copied: %w", err)
	}
	err := s.copyBefore(ctx, s.compacted(), upTo, check)
	return s.opts.Reserve.Retry(reserve.Freeing, err, func() error { // a trim of the topic must stay possible
		return s.copyBefore(ctx, s.compacted(), d.Before, check)
	})
}

// Prefill adds a record to the compaction log of a queue whose commit log will begin later. It ignores a queue offset that the
// compaction log has passed. [Service.Checkpoint] makes the records durable.
func (s *Service) Prefill(ctx context.Context, name names.Queue, queueOffset int64, raw []byte, tagsCode int64) error {
	of, err := s.store.Encoder().Queues.Declare(name.Topic, name.ID)
	if err != nil {
		return err
	}
	q := s.queueOf(of)
	return s.copying.Do(ctx, func() error {
		if queueOffset < q.copied() {
			return nil
		}
		return q.wrap(q.log.Append(raw, tagsCode))
	})
}
