package jobs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

const (
	// pollEvery is how often the active groups are visited. While jobs run, a clock of the program is read as often, because it may jump.
	pollEvery = 50 * time.Millisecond
	// tickEvery is how often offsets are saved. A job that is open at two ticks is recorded.
	tickEvery = 400 * time.Millisecond
	// sweepEvery is the least interval at which the offsets in the revive topic move.
	sweepEvery = 2 * time.Second
	// maxJournal is the number of records with marks at which the valid marks are written again.
	maxJournal = 4096
)

// upkeep is the service's own work during one term.
type upkeep struct {
	*Service
	informed               *Lister // see listClosed
	nextTick, nextSweep    time.Time
	nextAttempt            time.Time // to attach the open queues, after a failure
	nextUnlisting          time.Time
	nextRestore, nextEntry time.Time
	restated               int64 // records that the last compaction wrote
	slept                  bool  // no tick was needed after the last step
	failed                 bool  // the last tick has left work undone
}

// step does what is due, and returns the time until the next step, or 0 for none. The caller holds the turn.
func (u *upkeep) step(ctx context.Context) time.Duration {
	if rest := tickEvery - time.Since(u.cutAt); rest > 0 { // the caller of Truncate finds the log as it was cut
		return rest
	}
	if rest := time.Until(u.nextAttempt); rest > 0 { // the failed attempt itself may have nudged the service
		return rest
	}
	if err := u.attachAll(ctx); err != nil {
		u.nextAttempt = time.Now().Add(tickEvery)
		u.complain(err)
		return tickEvery
	}
	t := u.table.Load()
	if needsTable := t == nil && !u.Hold; needsTable || u.isRestoreDue() {
		u.nextRestore = time.Now().Add(sweepEvery)
		if _, err := u.refresh(ctx); err != nil {
			u.complain(err)
			return sweepEvery
		}
		t = u.table.Load()
	}
	if t == nil {
		return 0
	}
	u.listClosed(ctx, t)
	tick := u.takeTick()
	for _, g := range u.agenda.due(u.store.Now) {
		if t.group(g.Key) == g {
			u.visit(ctx, g, tick)
		} else {
			u.agenda.remove(g)
		}
	}
	if tick {
		u.enterGroups()
		err := u.saveOffsets()
		if u.mayWrite() && !t.isEmpty() { // these write only batches, so they need neither the saved offsets nor each other
			err = cmp.Or(err, u.compact(ctx, t), u.sweep(ctx))
		}
		u.failed = err != nil
		u.complain(err)
	}
	return u.pause(t)
}

// isRestoreDue reports whether it is time for another attempt to restore lost jobs.
func (u *upkeep) isRestoreDue() bool {
	return u.unrestored.Load() && u.mayWrite() && !time.Now().Before(u.nextRestore)
}

// enterGroups spends at most a tenth of the time on the tables, however large they are.
func (u *upkeep) enterGroups() {
	if began := time.Now(); !began.Before(u.nextEntry) {
		u.complain(u.EnterGroups())
		u.nextEntry = began.Add(10 * time.Since(began))
	}
}

func (u *upkeep) mayWrite() bool { return !u.Hold || u.opened.Load() > 0 }

// takeTick reports whether a tick is due. The ticks that fell into a sleep are left out, so the first job after it waits for none.
func (u *upkeep) takeTick() bool {
	now := time.Now()
	late := now.Sub(u.nextTick)
	switch {
	case late < 0:
		return false
	case u.slept:
		u.nextTick = now.Add(tickEvery - late%tickEvery)
		return false
	}
	u.nextTick = now.Add(tickEvery)
	return true
}

// pause returns the time until the next step, or 0 if only an event can bring work.
func (u *upkeep) pause(t *groupTable) time.Duration {
	active, deadline := u.agenda.next()
	unfinished := u.needsTick(t)
	u.slept = !active && !unfinished
	maySleepLong := u.RealClock && !unfinished
	switch {
	case active, deadline != never && !maySleepLong:
		return pollEvery
	case deadline != never:
		return time.Duration(max(1, min(deadline-u.store.Now(), service.LookAtClockEvery.Milliseconds()))) * time.Millisecond
	case unfinished:
		return tickEvery
	}
	return 0
}

// needsTick reports whether the service has work for the next tick, apart from that of the active groups.
func (u *upkeep) needsTick(t *groupTable) bool {
	if u.failed || u.unsaved || u.hasUnentered() {
		return true
	}
	if !u.mayWrite() || t.isEmpty() {
		return false
	}
	return u.outdated || u.unswept.Load() || u.unrestored.Load()
}

// visit does what is due for an active group, and lets it rest after a tick without a change. Its steps are independent, and all
// run after a failure. For example, the time of a job must be renewed even if other jobs cannot be recorded.
func (u *upkeep) visit(ctx context.Context, g *group, tick bool) {
	quiet := false
	if tick {
		quiet = !g.recentlyActive.Swap(false)
	}
	if g.queue == nil && u.Hold {
		u.agenda.rest(g, never)
		return
	}
	err := u.mergeRetries(ctx, g)
	woken := g.woken.Swap(false)
	needsPoll := tick
	if !tick && g.queue != nil {
		needsPoll = woken || g.firstDeadline() <= u.store.Now()
	}
	if needsPoll {
		err = cmp.Or(err, g.poll(ctx))
	}
	if g.queue != nil && tick {
		defer g.queue.changed.Store(true)
		err = cmp.Or(err, g.exclusively(ctx, func() error {
			g.updateListing()
			return cmp.Or(g.flush(ctx, false), g.renew(ctx))
		}), u.takeOver(ctx, g))
	}
	u.complain(err)
	if err != nil {
		g.keepActive()
	} else if quiet {
		u.agenda.rest(g, g.firstDeadline())
	}
}

// poll lets due jobs come again, and finds new queues. The caller holds the turn.
func (g *group) poll(ctx context.Context) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.queue == nil {
		err = g.followResets(ctx)
	}
	g.dropTrimmed()
	for now, n := g.store.Now(), 0; n < 64 && err == nil && g.hasDue(now); n++ { // a flood must not delay the ticks
		err = g.expire(ctx, now)
	}
	if g.queue != nil {
		g.discover()
	}
	return err
}

// flush records the slow jobs, or all jobs at the close, and then moves the offsets. The caller has the group exclusively.
func (g *group) flush(ctx context.Context, closing bool) error {
	if err := g.followResets(ctx); err != nil {
		return err
	}
	g.forgetDeletedLimit()
	slow := g.selectJobs(func(j *job) bool {
		wasSlow := j.slow
		j.slow = true
		lacksPoint := len(j.points) == 0 && !g.staysInPlace(j)
		switch {
		case j.recorded && !lacksPoint:
			return false
		case closing:
			return true
		case !wasSlow:
			return false
		}
		// Its time may have ended before its second tick. Without a check point it would hold the offset back.
		running := j.index >= 0
		onlyInMemory := len(j.points) == 0 && !j.marked
		holdsOffset := lacksPoint && !j.alone
		return running || onlyInMemory || holdsOffset
	})
	err := g.editEach(ctx, slow, func(e *edit, j *job) { e.record(j, j.deadline) })
	// The offsets wait at each job that is not recorded, so they may move after a failure too.
	allRecorded := closing && err == nil
	return cmp.Or(err, g.publish(ctx, allRecorded))
}

// forgetDeletedLimit makes the next round write a MarkLimit if retention has deleted the last one.
func (g *group) forgetDeletedLimit() {
	if start, _ := g.store.Reader().Bounds(); g.announcedAt < start {
		g.announcedAt = -1
	}
}

// publish moves the group's offsets as far as they may go. With allRecorded, it also writes pops.MarkClosed, which ends the
// group's limits. A batch that fails does not stop those for other queues. The caller has the group exclusively.
func (g *group) publish(ctx context.Context, allRecorded bool) (err error) {
	endsLimits := allRecorded && g.hasLimits()
	e := g.newEdit()
	for _, gq := range g.groupQueues {
		floor, ok := g.advance(gq)
		needsBatch := floor != gq.saved || endsLimits // the members of a broker group learn the offsets of a batch at once
		if ok && needsBatch {
			e.setOffset(gq, pops.MarkPassed, floor)
			g.unsaved = true
		}
		if len(e.marks) == pops.MarksPerRecord {
			err = cmp.Or(err, e.commit(ctx))
			e = g.newEdit()
		}
	}
	if endsLimits {
		e.marks = append(e.marks, pops.Mark{Kind: pops.MarkClosed})
		e.then(func() { g.unclean, g.announcedAt, g.unlogged = false, -1, err != nil })
	}
	return cmp.Or(err, e.commit(ctx))
}

// advance returns how far the group's offset in a queue may go, and moves it there unless that needs a batch. It reports false
// if the offset is not the group's to move.
func (g *group) advance(gq *groupQueue) (floor int64, ok bool) {
	floor = gq.floor()
	if !g.ownsOffset(gq, floor) {
		return floor, false
	}
	// Three kinds of moves need a batch. Without a mark, a lower offset would look like a reset. And a cut may take back a
	// trim, or the records that the offset passes.
	trimmed := max(0, gq.saved) < g.Removals.Floor(g.store.Reader().Queue(gq.topic, gq.ID))
	if floor > gq.saved && !trimmed && !gq.restsOnRecords(floor) {
		g.store.Progress().SetOffset(gq.topic, g.Name, gq.ID, floor)
		gq.saved = floor
		g.unsaved, g.unlogged = true, true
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
func (g *group) advanceAll() error {
	if g.queue != nil && !g.queue.hasResets.Load() {
		for _, gq := range g.groupQueues {
			g.advance(gq)
		}
	}
	return nil
}

// restsOnRecords reports whether the group's offset passes a mark or a check point on its way to floor.
func (gq *groupQueue) restsOnRecords(floor int64) bool {
	for at := range gq.done {
		if at < floor {
			return true
		}
	}
	for at := range gq.jobs {
		if gq.saved <= at && at < floor {
			return true
		}
	}
	return max(0, gq.saved) < gq.Ended
}

// followResets obeys the offsets that were set from outside. The caller has the group exclusively, or it is closed.
func (g *group) followResets(ctx context.Context) error {
	q := g.queue
	if q != nil {
		q.hasResets.Store(false)
		for k := range q.resets.Range {
			g.groupQueue(k.(pops.QueueKey))
		}
	}
	for _, gq := range g.groupQueues {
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
	return g.queue == nil && len(j.points) == 0 && j.offset < g.storedOffset(j.gq)
}

// reset continues a queue at a queue offset. Only the jobs before both the old and the new offset stay. The offset is stored
// first, so that a crash loses no job.
func (g *group) reset(ctx context.Context, gq *groupQueue, to int64) error {
	e, from := g.newEdit(), min(gq.saved, to)
	e.restart(gq, to)
	if err := e.commit(ctx); err != nil {
		return err
	}
	ended := g.selectJobs(func(j *job) bool {
		stays := j.offset < from && len(j.points) > 0
		return j.gq == gq && !stays
	})
	return g.editEach(ctx, ended, func(e *edit, j *job) {
		if len(j.points) == 0 {
			g.remove(j)
		} else {
			e.drop(j)
		}
	})
}

// saveOffsets makes the published offsets durable. The caller holds the turn.
func (s *Service) saveOffsets() (err error) {
	if s.unsaved {
		err = s.store.SaveOffsets()
		s.unsaved = err != nil
	}
	return err
}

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
	if !u.outdated && !slices.ContainsFunc(pops.Unrevived(u.source()), func(q pops.Range) bool { return q.From < q.To }) {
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
	}
	for _, j := range g.selectJobs(func(j *job) bool { return j.marked }) {
		if j.recorded {
			marks = j.appendHeld(marks, j.deadline)
		} else {
			marks = j.appendHeld(marks, 0)
		}
	}
	return marks
}
