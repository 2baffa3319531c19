package jobs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The records about jobs pile up in the revive queues and in the journal of marks. This file lets the next reading skip the old ones.

// sweep moves the offsets in the revive topics past the finished check points.
func (u *upkeep) sweep(ctx context.Context) error {
	began := time.Now()
	if began.Before(u.nextSweep) {
		return nil
	}
	if unswept := u.unswept.Swap(false); !unswept && !u.outdated {
		return nil
	}
	defer func() { u.nextSweep = began.Add(max(sweepEvery, 20*time.Since(began))) }()
	if !u.outdated && !slices.ContainsFunc(pops.Unrevived(u.source()), u.mayPass) {
		return nil
	}
	u.unswept.Store(true) // until a sweep finds nothing
	found, err := u.refresh(ctx)
	if err != nil || u.unrestored.Load() { // the offsets must not pass a lost record
		return err
	}
	err = u.commitOffsets(ctx, found.ReviveOffsets()...)
	return cmp.Or(err, found.dropFinished(ctx)) // those check points are in no revive queue, so the offsets do not concern them
}

// mayPass reports false if a sweep cannot move the offset in a revive queue, because its next record is the check point of an open
// job. That spares a reading of all groups while messages wait behind a key. The job's acknowledgement brings the next sweep.
func (u *upkeep) mayPass(unrevived pops.Range) bool {
	if unrevived.From >= unrevived.To {
		return false
	}
	src := u.source()
	defer src.Release()
	pop, offsets := pops.PointAt(src, unrevived.Queue, unrevived.From)
	key := pops.QueueKeyOf(pop.Topic, pop.Group, pop.QueueID)
	g := u.table.Load().group(key.Key)
	if g == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	gq := g.byKey[key.QueueKey]
	isOpen := func(at int64) bool {
		j := gq.jobs[at]
		return j != nil && slices.ContainsFunc(j.points, func(p *pops.Point) bool { return p.Pop == pop })
	}
	return gq == nil || !slices.ContainsFunc(offsets, isOpen)
}

func (s *Service) commitOffsets(ctx context.Context, offsets ...batchlog.Offset) error {
	if len(offsets) == 0 {
		return nil
	}
	d := s.batches.NewDraft()
	defer d.Release()
	d.Offsets, s.unsaved = append(d.Offsets, offsets...), true
	d.Admit() // deletion waits for the turn
	return s.store.Commit(ctx, d)
}

// compact writes the valid marks again, so that the next reading of the log can skip all earlier ones.
func (u *upkeep) compact(ctx context.Context, t *groupTable) error {
	journal := pops.Journal(u.source())
	if journal.To-journal.From < maxJournal+2*u.restated {
		return nil
	}
	u.restated = 0
	restored := u.validRestores(t)
	for _, g := range t.all() {
		err := g.exclusively(ctx, func() error {
			e := g.newEdit()
			e.marks, restored = append(g.validMarks(), restored...), nil
			u.restated += int64(len(e.marks)/pops.MarksPerRecord + 1)
			return e.commit(ctx)
		})
		if err != nil {
			return err
		}
	}
	return u.commitOffsets(ctx, batchlog.Offset{Topic: names.JobsTopic, Group: names.JobsGroup, Offset: journal.To})
}

func (g *group) validMarks() (marks []pops.Mark) {
	for _, gq := range g.groupQueues {
		if g.hasLimits() {
			marks = append(marks, pops.Mark{Kind: pops.MarkLimit, Queue: gq.QueueKey, Offset: max(gq.limit, gq.suspect)})
		}
		if gq.pendingBefore > max(0, gq.saved) {
			marks = append(marks, pops.Mark{Kind: pops.MarkPending, Queue: gq.QueueKey, Offset: gq.pendingBefore})
		}
		marks = append(marks, gq.Marks(g.source(), g.Queue(gq.From, gq.ID))...)
		first, _ := g.store.Reader().QueueBounds(gq.topic, gq.ID)
		if g.Key == g.Scheduled() { // no offset passes these
			gq.dropDoneBefore(first)
		}
		for _, at := range slices.Sorted(maps.Keys(gq.done)) {
			marks = append(marks, pops.Mark{Kind: pops.MarkDone, Queue: gq.QueueKey, Offset: at})
		}
		for _, j := range gq.loose {
			if j.logged == counted {
				marks = j.appendHeld(marks, j.until(0))
			} else if j.hasMark() {
				marks = j.appendHeld(marks, j.until(j.deadline))
			}
		}
	}
	return marks
}
