package compactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/keyindex"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// roundOfAll compacts all but the newest file of each queue, as RocketMQ does.
func (s *Service) roundOfAll(ctx context.Context) error {
	return each(s.compacted(), func(q *queue) error {
		return s.rewriting.Do(ctx, func() error {
			removeErr := q.remove(ctx, q.floor(), true)
			settleErr := q.settle() // also after a failed removal, which may have stopped halfway
			if err := cmp.Or(removeErr, settleErr); err != nil {
				return err
			}
			lost := cut.CoveredOf(q.log, q.floor()) > q.log.Covered() // the next position must not be lower than the lost one
			if lost || q.keepsBelow(q.youngFrom()) {
				return s.roundsToEnd(ctx, (*queue).youngFrom, q)
			}
			files := q.log.Files()
			return q.round(ctx, files[:max(0, len(files)-1)], q.youngFrom())
		})
	})
}

// settle finishes a round that has failed while it replaced its files. Until then, the log's Files and Covered describe the old ones.
func (q *queue) settle() error {
	if q.opts.ReadOnly {
		return nil
	}
	return q.log.Sync()
}

// Compact compacts all dispatched messages of a topic.
func (s *Service) Compact(ctx context.Context, topic string) error {
	if !s.Has(topic) {
		return ErrNotCompacted
	}
	return s.rewriting.Do(ctx, func() error {
		queues := s.queuesOf(topic)
		removeErr := each(queues, func(q *queue) error { return q.remove(ctx, q.floor(), true) })
		roundErr := s.roundsToEnd(ctx, (*queue).askedFrom, queues...) // the rounds do not depend on the removals
		return cmp.Or(removeErr, roundErr)
	})
}

// roundsToEnd compacts all dispatched messages of some queues. keepFrom returns the queue offset from which deletions stay.
// The caller holds the turn to rewrite.
func (s *Service) roundsToEnd(ctx context.Context, keepFrom func(*queue) int64, queues ...*queue) error {
	sealed := map[*queue][]compactlog.File{}
	err := s.copyAll(ctx, queues, func(q *queue, err error) error {
		if err != nil {
			return err
		}
		if hasWork := q.copied() > q.log.Covered() || q.keepsBelow(keepFrom(q)); !hasWork {
			return nil
		}
		if err := q.log.Seal(); err != nil {
			return err
		}
		sealed[q] = q.log.Files()
		return nil
	})
	// A queue that has failed is not in sealed, so its round does nothing. The others get theirs.
	return cmp.Or(err, each(queues, func(q *queue) error { return q.round(ctx, sealed[q], keepFrom(q)) }))
}

// round leaves only the last record of each key in the first files of the log. It reads the keys from the records instead of
// trusting the index, because a mistake here loses messages. That record goes too if it is a deletion below keepFrom.
func (q *queue) round(ctx context.Context, files []compactlog.File, keepFrom int64) error {
	var records, to int64
	for _, f := range files {
		records, to = records+int64(f.Records), f.End
	}
	covered := q.log.Covered()
	if to < covered {
		return nil
	}
	if to == covered && !q.keepsBelow(keepFrom) { // no record is new, and no deletion has had its time
		return nil
	}
	if q.floor() > 0 && q.opts.Member == nil { // after the round, opening could not tell a trim from dropped values
		if err := q.takeInventory(ctx, 0); err != nil {
			return err
		}
	}
	b := q.index.NewBuilder()
	defer b.Discard()
	kept := q.newTally(keepFrom)
	run, damage, err := q.sortKeys(ctx, b, 0, to, kept)
	if damage != nil {
		return fmt.Errorf("no round can pass a record with an unknown key; `storectl check` says how to repair it: %w", damage)
	}
	if err != nil {
		return err
	}
	q.loops.mu.Lock()
	unread := min(q.loops.slowest(), q.copied()-1) // the last record always stays, because it shows where the log ends
	q.loops.mu.Unlock()
	if run.Keys == records && q.isPacked(files) {
		err = q.log.SetCovered(to)
	} else if err = q.rewrite(ctx, run, unread); errors.Is(err, errNewLoop) {
		err = q.rewrite(ctx, run, 0)
	}
	if err != nil {
		return err
	}
	q.recordDeletions(kept)
	if err := q.changeIndex(ctx, func() error { return q.index.Add(run) }); err != nil {
		return err
	}
	if run.Keys < records {
		q.staleWords.Store(true)
	}
	_ = q.extendWords(ctx) // the round has worked; tidy tries again, and reports a failure
	return nil
}

var errNewLoop = errors.New("a reader has begun during the round")

// rewrite keeps the records that a run names, and the deletions from the queue offset unread on.
func (q *queue) rewrite(ctx context.Context, run *keyindex.Run, unread int64) error {
	live, dropped, unlock := keyindex.Offsets{Run: run}, int64(-1), func() {}
	defer func() { unlock() }()
	return q.log.Rewrite(run.To, run.To, func(e *compactlog.Entry) (bool, error) {
		if e.QueueOffset >= run.To { // the round has not read it
			return true, nil
		}
		stays, err := live.Has(e.QueueOffset)
		if deletes(e) {
			if stays = stays || e.QueueOffset >= unread; !stays {
				dropped = e.QueueOffset
			}
		}
		if e.QueueOffset == run.To-1 && dropped >= 0 {
			q.loops.mu.Lock()
			unlock = q.loops.mu.Unlock
			if q.loops.slowest() <= dropped {
				return false, errNewLoop
			}
		}
		return stays, cmp.Or(err, q.stopped(ctx))
	})
}

// isPacked reports whether rewriting the same records would save few files.
func (q *queue) isPacked(files []compactlog.File) bool {
	sizes, need := q.dir.Sizes(), 0.0
	for _, f := range files {
		need += max(float64(f.Bytes)/float64(sizes.Log), float64(f.Records*compactlog.UnitSize)/float64(sizes.Units))
	}
	return float64(len(files)) <= 2*need+1
}

func (s *Service) stopped(ctx context.Context) error {
	if s.closed.Load() {
		return mappedfile.ErrClosed
	}
	return ctx.Err()
}

// sortKeys returns the run for the copies between two queue offsets, and the damage of a record whose key is unknown.
func (q *queue) sortKeys(ctx context.Context, b *keyindex.Builder, from, to int64, kept *tally) (_ *keyindex.Run, damage, err error) {
	if err := q.log.Sync(); err != nil {
		return nil, nil, err
	}
	scanErr := q.log.Scan(from, to, 0, func(e *compactlog.Entry) bool {
		h := hashOf(q.repaired(e))
		if h == unknownKey && damage == nil {
			damage = e.Err
		}
		if deletes(e) {
			kept.add(e)
		}
		err = cmp.Or(b.Add(h, e.QueueOffset, deletes(e)), q.stopped(ctx))
		return err == nil
	})
	if err = cmp.Or(err, scanErr); err != nil {
		return nil, nil, err
	}
	if q.copied() < to {
		return nil, nil, fmt.Errorf("a failed write has removed the copies before queue offset %d", to)
	}
	b.KeepFrom = kept.keptFrom()
	run, err := b.Finish(ctx, keyindex.Span{From: from, To: to, Witness: q.witness(to)})
	return run, damage, err
}

// witness returns a number for the record before a queue offset. It is 0 for a deletion, which a round may drop.
func (q *queue) witness(end int64) (n int64) {
	_ = q.log.Scan(end-1, end, 1, func(e *compactlog.Entry) bool { // a wrong number only costs a new index
		if !deletes(e) {
			n = e.StoreTime<<20 ^ int64(e.Record.BodyCRC)
		}
		return false
	})
	return n
}
