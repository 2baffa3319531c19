package jobs

import (
	"context"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A prompt job is finished only in memory, until a tick moves the group's offset. Store.Sync cannot wait for that, and an open job may
// keep the offset from moving at all. So it moves the offset as far as it may go, and marks the finished jobs after it.
//
// For example, a group has read 0 to 9, and only 4 and 7 are open. The offset moves to 4, and 5, 6, 8 and 9 get a mark. After a
// crash, 4 and 7 come again at once. Check points for those two would be fewer records, but would hide them for their invisible time.

// maxFinishedMarks keeps such a batch small.
const maxFinishedMarks = 16 * pops.MarksPerRecord

// RecordFinished tells the log of all jobs that are finished so far. It does not wait for the disk.
func (s *Service) RecordFinished(ctx context.Context) error {
	if s.opened.Load() == 0 {
		return nil
	}
	return s.Turn.Do(ctx, func() (err error) {
		for _, q := range s.openQueues() {
			if g := q.group.Load(); g != nil && g.hasUnrecorded() {
				failure := g.Exclusively(ctx, func() error { return g.recordFinished(ctx) })
				if failure != nil && err == nil {
					err = fmt.Errorf("work queue %s: its finished jobs are not recorded, and may come again: %w", g.Key, failure)
				}
			}
		}
		return err
	})
}

func (g *Group) hasUnrecorded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.Unrecorded && g.term.Err() == nil
}

// recordFinished is RecordFinished for one group, which the caller has exclusively.
func (g *Group) recordFinished(ctx context.Context) error {
	if err := g.catchUp(ctx); err != nil {
		return err
	}
	e := g.NewEdit()
	makeRoom := func() error {
		if len(e.Marks) < maxFinishedMarks {
			return nil
		}
		if err := e.Commit(ctx); err != nil {
			return err
		}
		e = g.NewEdit()
		return nil
	}
	for _, gq := range g.Queues {
		floor, owned := g.advance(gq, true)
		if !owned {
			continue
		}
		if floor != gq.Saved || gq.Unlogged {
			e.pass(gq, floor, g.offsets.byBatch)
		}
		for at := range g.Unmarked(gq, floor) {
			e.MarkDone(gq, at)
			if err := makeRoom(); err != nil {
				return err
			}
		}
		if err := makeRoom(); err != nil {
			return err
		}
	}
	err := e.Commit(ctx)
	g.Unrecorded = err != nil
	return err
}

// Unmarked yields the queue offsets from one on that the group has passed, and that have neither a job nor a mark.
func (g *Group) Unmarked(gq *board.Queue, from int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		first, _ := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
		for at := max(first, from); at < gq.Next; at++ {
			if gq.Jobs[at] == nil && !gq.Done[at] && !yield(at) {
				return
			}
		}
	}
}
