package compactor

import (
	"context"
	"errors"
	"math"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/cut"
)

// tidy frees what removals have emptied, and keeps the indexes up to date.
func (s *Service) tidy(ctx context.Context) error {
	listErr := s.listQueues() // the files do not depend on the table
	err := s.rewriting.Do(ctx, func() error {
		return each(s.all(), func(q *queue) error {
			if err := q.followRemovals(ctx); err != nil || !s.Has(q.name.Topic) {
				return err
			}
			if s.maxGarbage.Load() > 0 && q.hasBelow(q.floor()) {
				s.lookForGarbage()
			}
			return errors.Join(q.extendIndex(ctx), q.extendWords(ctx))
		})
	})
	return errors.Join(listErr, err)
}

// followRemovals leaves the part of a file that a trim has removed to the next round. The caller holds rewriting.
func (q *queue) followRemovals(ctx context.Context) error {
	floor, at := q.opts.Removals.ArchiveFloor(q.source())
	deleted := q.opts.Removals.DeletedAt(q.name.Topic)
	if q.deleting.Load() > 0 {
		return nil // [Service.Delete] removes the policy first
	}
	if start, _ := q.store.Reader().Bounds(); deleted > 0 && deleted >= start && !q.Has(q.name.Topic) {
		floor = math.MaxInt64 // the commit log has all that came later
	}
	return q.remove(ctx, floor, at == deleted)
}

func (q *queue) hasBelow(floor int64) bool {
	first, end := q.log.Bounds()
	return first < min(floor, end)
}

// remove deletes the files below a queue offset. If exact is set, it also rewrites the one that reaches past it.
// The caller holds rewriting.
func (q *queue) remove(ctx context.Context, floor int64, exact bool) error {
	files := q.log.Files()
	if len(files) == 0 || files[0].First >= floor {
		return q.dropPosition(floor)
	}
	if needsRewrite := files[0].End > floor; needsRewrite && !exact {
		return q.dropPosition(floor)
	}
	if err := q.opts.Sync(); err != nil { // no power cut may take the removal back
		return err
	}
	err := q.copying.Do(ctx, func() error {
		q.saveBeginnings()
		if floor >= q.copied() {
			return q.removeAll(ctx)
		}
		err := q.log.Remove(floor)
		if err == nil && exact && q.hasBelow(floor) && len(q.log.Files()) == 1 {
			err = q.log.Seal()
		}
		return err
	})
	if err != nil || !exact {
		return err
	}
	return q.log.Rewrite(floor, q.log.Covered(), func(e *compactlog.Entry) (bool, error) { return e.QueueOffset >= floor, q.stopped(ctx) })
}

// dropPosition completes a removal that has taken the files, but not their position. That would pass for lost messages.
func (q *queue) dropPosition(floor int64) error {
	covered := q.dir.Covered(q.name)
	if covered == 0 || q.copied() > 0 {
		return nil
	}
	if removed := covered <= floor || q.endsWithDeletion(); !removed {
		return nil
	}
	return q.log.SetCovered(0)
}

// endsWithDeletion reports whether the topic was deleted after the queue's last message. The deletion also takes the copies of
// messages that the commit log had lost, although its floor does not reach them.
func (q *queue) endsWithDeletion() bool {
	_, end := q.logged()
	return q.opts.Removals.EndsWithDeletion(q.source(), end)
}

// removeAll removes the queue's folders. The caller holds both turns.
func (q *queue) removeAll(ctx context.Context) error {
	if err := q.forgetFrom(ctx, 0); err != nil {
		return err
	}
	if !q.Has(q.name.Topic) {
		return q.log.Discard()
	}
	return q.log.Remove(math.MaxInt64)
}

func (q *queue) forgetFrom(ctx context.Context, at int64) error {
	q.skipped.to = 0
	return q.changeIndex(ctx, func() error { return q.truncateIndexes(at) })
}

// cut removes the copies from a queue offset on. The caller holds both turns.
func (q *queue) cut(at int64) error {
	if err := q.forgetFrom(context.Background(), at); err != nil {
		return err
	}
	return q.log.Truncate(at)
}

// Drop removes the files of a queue that starts again at 0. Call it within Pause.
func (s *Service) Drop(of *consumequeue.Queue) error {
	return each(s.queuesOf(of.Topic()), func(q *queue) error {
		if q.source() != of {
			return nil
		}
		return q.removeAll(context.Background())
	})
}

// Forget frees the memory of the deleted topics that were compacted, once their files are gone.
func (s *Service) Forget(ctx context.Context, topics []string) error {
	gone := func(q *queue) bool {
		return slices.Contains(topics, q.name.Topic) && !s.Has(q.name.Topic) && len(q.log.Files()) == 0 && q.dir.Covered(q.name) == 0
	}
	if !slices.ContainsFunc(s.all(), gone) { // a round may take long
		return nil
	}
	return s.Pause(ctx, func() error {
		return each(s.all(), func(q *queue) error {
			if !gone(q) {
				return nil
			}
			s.mu.Lock()
			delete(s.queues, q.name)
			s.mu.Unlock()
			return q.close()
		})
	})
}

// archiveOf returns what a cut does to the queue.
func (q *queue) archiveOf(plan *cut.Plan) (cut.Archive, error) {
	if q.source() == nil || q.unchecked.Load() {
		return cut.Archive{From: math.MaxInt64}, nil
	}
	if err := q.settle(); err != nil {
		return cut.Archive{}, err
	}
	return plan.ArchiveOf(q.name, q.log)
}

// Gone is [cut.Plan].Gone for the compacted queues.
func (s *Service) Gone(plan *cut.Plan) (gone []string, _ error) {
	err := each(s.all(), func(q *queue) error {
		a, err := q.archiveOf(plan)
		if a.Gone != "" {
			gone = append(gone, a.Gone)
		}
		return err
	})
	return gone, err
}

// Undo removes the copies of the records that go. Call it within Pause.
func (s *Service) Undo(plan *cut.Plan) error {
	return each(s.all(), func(q *queue) error {
		a, err := q.archiveOf(plan)
		if err != nil {
			return err
		}
		kept, err := q.cutSaving(a.From)
		if kept != "" {
			s.opts.Logger.Warn("a cut takes copies that the commit log cannot bring back"+kept, "queue", q.name)
		}
		return err
	})
}

// ApplyRemovals takes all removed messages out of the files before a clean stop. RocketMQ would serve them for good.
// It fails only if it may leave a log file without its queue file, which RocketMQ refuses.
func (s *Service) ApplyRemovals(ctx context.Context) error {
	return each(s.all(), func(q *queue) error {
		if !q.hasBelow(q.floor()) {
			return nil
		}
		err := s.rewriting.Do(ctx, func() error { return q.remove(ctx, q.floor(), true) })
		if err == nil {
			return nil
		}
		s.opts.Logger.Warn("the compaction files still have removed messages", "queue", q.name, "err", err)
		if errors.Is(err, syscall.ENOSPC) || !q.hasBelow(q.floor()) { // only a rewrite needs room, and a full disk must close too
			return nil
		}
		return q.log.SaveUnits()
	})
}
