package jobs

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// flush is a group's tick. It records the slow jobs, or all jobs at the close, and then moves the offsets. It looks only at the queues
// that have changed. The caller has the group exclusively.
func (g *Group) flush(ctx context.Context, closing bool) error {
	if closing {
		g.lookEverywhere()
	}
	if err := g.followResets(ctx); err != nil {
		return err
	}
	g.dropTrimmed()
	g.forgetDeletedLimit()
	if err := g.writeAcks(ctx); err != nil {
		return err
	}
	queues := g.TakeChanged()
	var slow []*board.Job
	for _, gq := range queues {
		slow = g.AppendSlow(slow, gq, closing)
	}
	err := g.editEach(ctx, slow, func(e *Edit, j *board.Job) { e.Record(j, j.Until(j.Deadline)) })
	// The offsets wait at each job that is not recorded, so they may move after a failure too.
	allRecorded := closing && err == nil
	err = cmp.Or(err, g.publish(ctx, queues, allRecorded))
	for _, gq := range queues {
		gq.Shrink()
		if err != nil {
			g.Touch(gq)
		}
	}
	g.Lines.Shrink()
	g.dropStale()
	return err
}

// forgetDeletedLimit makes the next round write a MarkLimit if retention has deleted the last one.
func (g *Group) forgetDeletedLimit() {
	if g.announcedAt < g.Store.Reader().Oldest() {
		g.announcedAt = -1
	}
}

// publish moves the group's offsets in some queues as far as they may go. With allRecorded, it also writes pops.MarkClosed, which ends the
// group's limits. A batch that fails does not stop those for other queues. The caller has the group exclusively.
func (g *Group) publish(ctx context.Context, queues []*board.Queue, allRecorded bool) (err error) {
	endsLimits := allRecorded && g.HasLimits()
	e := g.NewEdit()
	inLogOnly := g.offsets.byBatch && !allRecorded
	for _, gq := range queues {
		floor, ok := g.advance(gq, inLogOnly)
		needsBatch := floor != gq.Saved || endsLimits // the members of a broker group learn the offsets of a batch at once
		if ok && needsBatch {
			e.pass(gq, floor, inLogOnly)
		}
		if len(e.Marks) == pops.MarksPerRecord {
			err = cmp.Or(err, e.Commit(ctx))
			e = g.NewEdit()
		}
	}
	if allRecorded && g.unsynced {
		g.offsets.markUnsaved()
		g.unsynced = false
	}
	if endsLimits {
		e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkClosed})
		e.Then(func() { g.unclean, g.announcedAt, g.heldSince, g.unlogged = false, -1, 0, err != nil })
	}
	return cmp.Or(err, e.Commit(ctx))
}

// pass moves the group's offset in a queue to floor. With inLogOnly, the file of offsets is left to the store's own saves.
func (e *Edit) pass(gq *board.Queue, floor int64, inLogOnly bool) {
	e.SetOffset(gq, pops.MarkPassed, floor)
	if inLogOnly {
		e.Group.unsynced = true
	} else {
		e.Group.offsets.markUnsaved()
	}
}

// advance returns how far the group's offset in a queue may go, and moves it there unless that needs a batch. It reports false
// if the offset is not the group's to move.
func (g *Group) advance(gq *board.Queue, byBatch bool) (floor int64, ok bool) {
	floor = gq.Floor()
	if !g.ownsOffset(gq, floor) {
		return floor, false
	}
	// Three kinds of moves need a batch. Without a mark, a lower offset would look like a reset. And a cut may take back a
	// trim, or the records that the offset passes.
	trimmed := max(0, gq.Saved) < g.Removals.Floor(g.Store.Reader().Queue(gq.Topic, gq.ID))
	if floor > gq.Saved && !byBatch && !trimmed && !gq.RestsOnRecords(floor) {
		g.Store.Progress().SetOffset(gq.Topic, g.Name, gq.ID, floor)
		gq.Saved = floor
		g.offsets.markUnsaved()
		g.unlogged, gq.Unlogged = true, true
	}
	return floor, true
}

// ownsOffset reports whether the group may move its offset in a queue to floor.
func (g *Group) ownsOffset(gq *board.Queue, floor int64) bool {
	unused := !gq.Watched && floor <= max(0, gq.Saved)
	switch {
	case !gq.IsRead(), unused:
		return false
	case g.storedOffset(gq) != gq.Saved: // it was set from outside
		return false
	case gq.Saved < 0: // a first offset would bring back a deleted topic or group
		return !g.isDeleted(gq) && !g.forgotten()
	}
	return true
}

// advanceAll moves the offsets that need no batch, before the memory of an open group ends.
func (g *Group) advanceAll() {
	if g.queue != nil && !g.queue.hasResets.Load() {
		for _, gq := range g.Queues {
			g.advance(gq, false)
		}
	}
}
