package jobs

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// followResets obeys the offsets that were set from outside. The caller has the group exclusively, or it is closed.
func (g *group) followResets(ctx context.Context) error {
	q := g.queue
	if q != nil {
		q.hasResets.Store(false)
		for k := range q.resets.Range {
			g.touch(g.groupQueue(k.(pops.QueueKey)))
		}
	}
	g.readNews()
	for _, gq := range g.changedQueues {
		to := g.storedOffset(gq)
		if q == nil {
			if to != gq.saved {
				isFirstOffset := gq.saved < 0 && len(gq.jobs) == 0 // it takes nothing back
				g.diverged = g.diverged || !isFirstOffset
				g.seek(gq, to) // a pull consumer may have the group now; the jobs with check points stay pending
				for _, j := range gq.jobs {
					if g.isPassed(j) {
						g.remove(j)
					}
				}
			}
			continue
		}
		asked, ok := q.resets.Load(gq.QueueKey)
		if ok {
			to = asked.(int64)
		}
		setFromOutside := ok || to != gq.saved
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
func (g *group) isPassed(j *job) bool {
	return g.queue == nil && !j.hasPoint() && j.offset < g.storedOffset(j.gq)
}

// reset continues a queue at a queue offset. Only the jobs before both the old and the new offset stay. The offset is stored
// first, so that a crash loses no job.
func (g *group) reset(ctx context.Context, gq *groupQueue, to int64) error {
	e, from := g.newEdit(), min(gq.saved, to)
	e.restart(gq, to)
	if goesBack := to < gq.next || gq.rewound; !goesBack {
		e.keepCancelled(gq, to)
	}
	if err := e.commit(ctx); err != nil {
		return err
	}
	ended := g.selectJobs(func(j *job) bool {
		stays := j.offset < from && j.hasPoint()
		return j.gq == gq && !stays
	})
	return g.editEach(ctx, ended, func(e *edit, j *job) {
		if !j.hasPoint() {
			g.remove(j)
		} else {
			e.drop(j)
		}
	})
}
