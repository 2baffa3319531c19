package jobs

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// catchUp obeys the offsets from outside, and stores the lazy acknowledgements. The caller has the group exclusively.
func (g *Group) catchUp(ctx context.Context) error {
	if err := g.followResets(ctx); err != nil {
		return err
	}
	return g.writeAcks(ctx)
}

// followResets obeys the offsets that were set from outside. The caller has the group exclusively, or it is closed.
func (g *Group) followResets(ctx context.Context) error {
	q := g.queue
	if q != nil {
		q.hasResets.Store(false)
		for k := range q.resets.Range {
			g.Touch(g.QueueAt(k.(pops.QueueKey)))
		}
	}
	g.readNews()
	for _, gq := range g.ChangedQueues {
		to := g.storedOffset(gq)
		if q == nil {
			if to != gq.Saved {
				isFirstOffset := gq.Saved < 0 && len(gq.Jobs) == 0 // it takes nothing back
				g.diverged = g.diverged || !isFirstOffset
				g.seek(gq, to) // a pull consumer may have the group now; the jobs with check points stay pending
				for _, j := range gq.Jobs {
					if g.isPassed(j) {
						g.Finish(j)
					}
				}
			}
			continue
		}
		asked, ok := q.resets.Load(gq.QueueKey)
		if ok {
			to = asked.(int64)
		}
		setFromOutside := ok || to != gq.Saved
		if gq.IsRead() && setFromOutside {
			if err := g.reset(ctx, gq, max(0, to)); err != nil {
				q.hasResets.Store(true)
				return err
			}
			q.resets.CompareAndDelete(gq.QueueKey, asked)
		}
	}
	return nil
}

// isPassed reports whether the offset of a closed group was set past a job that only a mark holds.
func (g *Group) isPassed(j *board.Job) bool {
	return g.queue == nil && !j.HasPoint() && j.Offset < g.storedOffset(j.Queue)
}

// reset continues a queue at a queue offset. The jobs before both the old and the new offset stay, and so do the kept ones
// that the group would not read again. The offset is stored first, so that a crash loses no job.
func (g *Group) reset(ctx context.Context, gq *board.Queue, to int64) error {
	e, from := g.NewEdit(), min(gq.Saved, to)
	e.Restart(gq, to)
	if goesBack := to < gq.Next || gq.Rewound; !goesBack {
		e.KeepCancelled(gq, to)
	}
	first, _ := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
	if to < min(first, gq.PendingBefore) {
		e.KeepUnread(gq, gq.PendingBefore)
	}
	isSpared := func(j *board.Job) bool { return to <= j.Offset && j.Offset < first && g.isStored(j) && !g.isRemoved(j) }
	for _, j := range gq.SortedJobs() {
		if isSpared(j) && !j.HasPoint() {
			e.RecordAgain(j)
		}
	}
	if err := e.Commit(ctx); err != nil {
		return err
	}
	ended := g.SelectJobs(func(j *board.Job) bool {
		stays := j.Offset < from && j.HasPoint()
		return j.Queue == gq && !stays && !isSpared(j)
	})
	return g.editEach(ctx, ended, func(e *Edit, j *board.Job) {
		if !j.HasPoint() {
			g.Finish(j)
		} else {
			e.Drop(j)
		}
	})
}

// KeepCancelled cancels the unread messages from a queue offset on again, after a restart.
func (e *Edit) KeepCancelled(gq *board.Queue, from int64) {
	for _, at := range slices.Sorted(maps.Keys(gq.Cancelled)) {
		if at >= from && gq.Done[at] {
			e.CancelUnread(gq, at)
		}
	}
}

// CancelUnread lets the group pass over a record.
func (e *Edit) CancelUnread(gq *board.Queue, at int64) {
	e.MarkDone(gq, at)
	e.Then(func() { e.Group.AnnounceEnd(board.Position{QueueKey: gq.QueueKey, Offset: at}) })
	if gq.From != pops.FromTopic {
		e.MarkCancelled(gq, at, 1)
		return
	}
	e.MarkCancelled(gq, at, 0)
	e.Then(func() { gq.Cancelled.Add(at) })
}

// Cancel finishes a job in the log. If a worker has it, its key stays taken until the worker answers or its time is over.
func (e *Edit) Cancel(j *board.Job) error {
	g, now := e.Group, e.Group.Store.Now()
	isWithWorker, deadline := j.IsWithWorker(now), g.JobOf(j).Deadline
	if isWithWorker && g.Order != board.Unordered {
		if err := g.JoinLine(j); err != nil {
			return err
		}
	}
	e.cancelInLog(j, func() {
		j.InterruptHandler(ErrCancelled)
		if isWithWorker && j.Line != nil {
			g.Cancel(j, deadline)
		} else {
			g.Finish(j)
		}
	})
	return nil
}

// cancelInLog records that a job is cancelled. Once that is stored, then changes the memory.
func (e *Edit) cancelInLog(j *board.Job, then func()) {
	e.Leave(j)
	e.MarkCancelled(j.Queue, j.Offset, 1)
	e.Claim(j, then)
}

// MarkCancelled lets the tools tell a cancelled job from an acknowledged one.
func (e *Edit) MarkCancelled(gq *board.Queue, at int64, tries int32) {
	e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkCancelled, Queue: gq.QueueKey, Offset: at, Tries: tries})
}

// ForgetMarks does to the memory what pops.MarkReset does to the log.
func (g *Group) ForgetMarks(gq *board.Queue, saved int64) {
	g.seek(gq, saved)
	gq.MinPop, gq.PendingBefore, gq.Rewound, gq.Overtakers = gq.MaxPop+1, 0, false, nil
	gq.ClearDone()
	g.FreeKeys(func(j *board.Job) bool { return j.Line.Origin == gq && j.Place < saved }) // a job that comes again waits for its old worker
}
