package jobs

import (
	"cmp"
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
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
	// tightJournal is that number while puts are refused. Retention keeps the journal, so it could fill a small limit for ever.
	tightJournal = 16
	// offsetsPerBatch is how many offsets can be saved to their file for the cost of one batch.
	offsetsPerBatch = 256
)

// upkeep is the service's own work during one term.
type upkeep struct {
	*Service
	informed               *listing.Lister // see listClosed
	nextTick, nextSweep    time.Time
	nextAttempt            time.Time // to attach the open queues, after a failure
	nextUnlisting          time.Time
	nextRestore, nextEntry time.Time
	restated               int64 // records that the last compaction wrote
	swept                  int64 // the total of countRevives at the last sweep
	tickedMoves            int64 // offsetFile.moves at the last tick, which saves them
	slept                  bool  // no tick was needed after the last step
	failed                 bool  // the last tick has left work undone
}

// takeTurn makes one step, and returns the time until the next, or 0 for none.
func (u *upkeep) takeTurn(ctx context.Context) (pause time.Duration) {
	unsaved := u.Turn.always(func() {
		untilStep := u.step(ctx)
		untilUnlisting := u.retryUnlisting(ctx)
		pause = cmp.Or(untilStep, untilUnlisting)
	})
	if unsaved == nil {
		return pause
	}
	u.Complain(unsaved)
	u.failed, u.slept = true, false
	return min(cmp.Or(pause, tickEvery), tickEvery)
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
		u.Complain(err)
		return tickEvery
	}
	t := u.table.Load()
	if needsTable := t == nil && !u.Hold; needsTable || u.isRestoreDue() {
		u.nextRestore = time.Now().Add(sweepEvery)
		if _, err := u.refresh(ctx); err != nil {
			u.Complain(err)
			return sweepEvery
		}
		t = u.table.Load()
	}
	if t == nil {
		return 0
	}
	u.listClosed(ctx, t)
	tick := u.takeTick()
	active := u.agenda.due(u.Store.Now)
	if tick {
		u.offsets.byBatch = u.Store.Progress().HasMoreThan(offsetsPerBatch * max(1, len(active)))
	}
	for _, g := range active {
		if t.group(g.Key) == g {
			u.visit(ctx, g, tick)
		} else {
			u.agenda.remove(g)
		}
	}
	if tick {
		u.enterIfDue(ctx)
		u.Turn.afterwards(u.offsets.saver())
		u.tickedMoves = u.offsets.moves
		var err error
		if u.mayWrite() && !t.isEmpty() { // these write only batches, so they need neither the saved offsets nor each other
			err = cmp.Or(u.compact(ctx, t), u.sweep(ctx))
		}
		u.failed = err != nil
		u.Complain(err)
	}
	return u.pause(t)
}

// isRestoreDue reports whether it is time for another attempt to restore lost jobs.
func (u *upkeep) isRestoreDue() bool {
	return u.awaitsRemedy() && u.mayWrite() && !time.Now().Before(u.nextRestore)
}

// enterIfDue spends at most a tenth of the time on the tables, however large they are.
func (u *upkeep) enterIfDue(ctx context.Context) {
	if began := time.Now(); !began.Before(u.nextEntry) {
		u.Complain(u.enterGroups(ctx))
		u.nextEntry = began.Add(10 * time.Since(began))
	}
}

func (s *Service) mayWrite() bool { return !s.Hold || s.opened.Load() > 0 }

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
		return time.Duration(max(1, min(deadline-u.Store.Now(), service.LookAtClockEvery.Milliseconds()))) * time.Millisecond
	case unfinished:
		return tickEvery
	}
	return 0
}

// needsTick reports whether the service has work for the next tick, apart from that of the active groups.
func (u *upkeep) needsTick(t *groupTable) bool {
	unsaved := u.offsets.moves > max(u.tickedMoves, u.offsets.savedMoves.Load())
	if u.failed || unsaved || u.Tables.HasUnsaved() {
		return true
	}
	if !u.mayWrite() || t.isEmpty() {
		return false
	}
	return u.outdated || u.unswept.Load() || u.awaitsRemedy()
}

// visit does what is due for an active group, and lets it rest after a tick without a change. Its steps are independent, and all
// run after a failure. For example, the time of a job must be renewed even if other jobs cannot be recorded.
func (u *upkeep) visit(ctx context.Context, g *Group, tick bool) {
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
		needsPoll = woken || g.firstDeadline() <= u.Store.Now()
	}
	if needsPoll {
		err = cmp.Or(err, g.poll(ctx))
	}
	if g.queue != nil && tick {
		defer g.queue.changed.Store(true)
		err = cmp.Or(err, g.Exclusively(ctx, func() error {
			g.updateListing()
			return cmp.Or(g.flush(ctx, false), g.renew(ctx))
		}), u.takeOver(ctx, g))
	}
	u.Complain(err)
	if err != nil {
		g.keepActive()
	} else if quiet {
		u.agenda.rest(g, g.firstDeadline())
	}
}

// poll lets due jobs come again, and finds new queues. The caller holds the turn.
func (g *Group) poll(ctx context.Context) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.queue == nil {
		err = g.followResets(ctx)
	} else {
		g.readNews()
	}
	g.dropTrimmed()
	for now, n := g.Store.Now(), 0; n < 64 && err == nil && g.FirstDue(now) != nil; n++ { // a flood must not delay the ticks
		err = g.expire(ctx, now)
	}
	if g.queue == nil && err == nil {
		g.TakeChanged() // a closed group has no ticks
	}
	return err
}
