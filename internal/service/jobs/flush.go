package jobs

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// flush is a group's tick. It records the slow jobs, or all jobs at the close, and then moves the offsets. It looks only at the queues
// that have changed. The caller has the group exclusively.
func (g *group) flush(ctx context.Context, closing bool) error {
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
	queues := g.takeChanged()
	var slow []*job
	for _, gq := range queues {
		slow = g.appendSlow(slow, gq, closing)
	}
	err := g.editEach(ctx, slow, func(e *edit, j *job) { e.record(j, j.until(j.deadline)) })
	// The offsets wait at each job that is not recorded, so they may move after a failure too.
	allRecorded := closing && err == nil
	err = cmp.Or(err, g.publish(ctx, queues, allRecorded))
	for _, gq := range queues {
		gq.shrink()
		if err != nil {
			g.touch(gq)
		}
	}
	g.lines.byKey = shrunk(g.lines.byKey, &g.lines.most)
	g.dropStaleIndex()
	return err
}

// appendSlow appends the jobs of a queue that need a record now, by offset. It leaves the others to the next tick.
func (g *group) appendSlow(slow []*job, gq *groupQueue, closing bool) []*job {
	from := len(slow)
	for i := range gq.loose {
		switch j := &gq.loose[i]; {
		case !g.lacksRecord(j.job, closing):
		case j.slow || closing:
			slow = append(slow, j.job)
		default:
			j.slow = true
			g.touch(gq)
		}
	}
	slices.SortFunc(slow[from:], compareOffsets)
	return slow
}

// lacksRecord reports whether the log should know more about a loose job.
func (g *group) lacksRecord(j *job, closing bool) bool {
	inPlace := g.staysInPlace(j)
	lacksPoint := !j.hasPoint() && !inPlace
	switch {
	case j.isRecorded() && !lacksPoint:
		return false
	case j.isUntouched() && inPlace: // the group's offset waits at it
		return false
	case closing, j.state != waiting, j.logged == notLogged, j.logged == outdated:
		return true
	}
	return lacksPoint && !j.comesAlone() // without a check point it would hold the offset back
}

// forgetDeletedLimit makes the next round write a MarkLimit if retention has deleted the last one.
func (g *group) forgetDeletedLimit() {
	if start, _ := g.store.Reader().Bounds(); g.announcedAt < start {
		g.announcedAt = -1
	}
}

// publish moves the group's offsets in some queues as far as they may go. With allRecorded, it also writes pops.MarkClosed, which ends the
// group's limits. A batch that fails does not stop those for other queues. The caller has the group exclusively.
func (g *group) publish(ctx context.Context, queues []*groupQueue, allRecorded bool) (err error) {
	endsLimits := allRecorded && g.hasLimits()
	e := g.newEdit()
	inLogOnly := g.byBatch && !allRecorded
	for _, gq := range queues {
		floor, ok := g.advance(gq, inLogOnly)
		needsBatch := floor != gq.saved || endsLimits // the members of a broker group learn the offsets of a batch at once
		if ok && needsBatch {
			e.pass(gq, floor, inLogOnly)
		}
		if len(e.marks) == pops.MarksPerRecord {
			err = cmp.Or(err, e.commit(ctx))
			e = g.newEdit()
		}
	}
	if allRecorded && g.unsynced {
		g.markUnsaved()
		g.unsynced = false
	}
	if endsLimits {
		e.marks = append(e.marks, pops.Mark{Kind: pops.MarkClosed})
		e.then(func() { g.unclean, g.announcedAt, g.unlogged = false, -1, err != nil })
	}
	return cmp.Or(err, e.commit(ctx))
}

// pass moves the group's offset in a queue to floor. With inLogOnly, the file of offsets is left to the store's own saves.
func (e *edit) pass(gq *groupQueue, floor int64, inLogOnly bool) {
	e.setOffset(gq, pops.MarkPassed, floor)
	if inLogOnly {
		e.g.unsynced = true
	} else {
		e.g.markUnsaved()
	}
}

// advance returns how far the group's offset in a queue may go, and moves it there unless that needs a batch. It reports false
// if the offset is not the group's to move.
func (g *group) advance(gq *groupQueue, byBatch bool) (floor int64, ok bool) {
	floor = gq.floor()
	if !g.ownsOffset(gq, floor) {
		return floor, false
	}
	// Three kinds of moves need a batch. Without a mark, a lower offset would look like a reset. And a cut may take back a
	// trim, or the records that the offset passes.
	trimmed := max(0, gq.saved) < g.Removals.Floor(g.store.Reader().Queue(gq.topic, gq.ID))
	if floor > gq.saved && !byBatch && !trimmed && !gq.restsOnRecords(floor) {
		g.store.Progress().SetOffset(gq.topic, g.Name, gq.ID, floor)
		gq.saved = floor
		g.markUnsaved()
		g.unlogged, gq.unlogged = true, true
	}
	return floor, true
}

// ownsOffset reports whether the group may move its offset in a queue to floor.
func (g *group) ownsOffset(gq *groupQueue, floor int64) bool {
	unused := !gq.watched && floor <= max(0, gq.saved)
	switch {
	case !gq.IsRead(), unused:
		return false
	case g.storedOffset(gq) != gq.saved: // it was set from outside
		return false
	case gq.saved < 0: // a first offset would bring back a deleted topic or group
		return !g.isDeleted(gq) && !g.forgotten()
	}
	return true
}

// advanceAll moves the offsets that need no batch, before the memory of an open group ends.
func (g *group) advanceAll() {
	if g.queue != nil && !g.queue.hasResets.Load() {
		for _, gq := range g.groupQueues {
			g.advance(gq, false)
		}
	}
}
