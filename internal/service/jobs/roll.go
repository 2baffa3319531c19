package jobs

import (
	"cmp"
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// To roll is to write the pending messages of old segments again at the end of the log. A job whose time is over becomes a retry
// copy. Any other job is parked: it stays the same job, with a new record. Each copy keeps its rank, so the order of the moves is free.

// rollCost estimates the bytes that a moved job adds to the log besides its message.
const rollCost = 128

// worstRollCost is rollCost for a job with a check point and a mark of its own.
const worstRollCost = 1 << 10

// firstRollCost estimates the bytes of the queues and tables that a move creates if no group has stored a mark yet.
const firstRollCost = 48 << 10

func (s *Service) roll(ctx context.Context, d service.Deletion) error {
	before, insist := d.Before, d.Asked || d.Urgency == service.Forced
	if s.table.Load() == nil {
		if _, err := s.refresh(ctx); err != nil {
			return err
		}
	}
	_ = s.store.WaitReadable(ctx) // for the newest copies; those that are missed keep their segment
	groups := s.table.Load().all()
	for _, g := range groups {
		s.complain(g.exclusively(ctx, func() error { return g.finishRefused(ctx, cmp.Or(d.Tight, before)) }))
	}
	if !d.MayMoveJobs {
		return nil
	}
	all, _ := pendingOf(groups)
	if n, _, err := all.within(0, before); n == 0 || err != nil {
		return err
	}
	if start, _ := s.store.Reader().Bounds(); start < s.vacated && !insist {
		before = min(before, s.vacated)
	}
	if d.Tight > 0 && d.Urgency != service.Forced {
		before = min(before, d.Tight)
		if pops.Journal(s.source()).To == 0 && s.Reserve.Lacks(reserve.Freeing, firstRollCost) {
			return nil
		}
		if n, bytes, _ := all.within(0, before); bytes+n*worstRollCost > d.Room { // half a move would take the room for acknowledgements
			return nil
		}
	}
	use := reserve.Completing // a move of many segments must leave the share of the oldest one
	if d.Tight > 0 || d.Urgency == service.Forced {
		use = reserve.Freeing
	}
	s.vacated = before
	var err error
	for _, g := range groups {
		err = errors.Join(err, g.exclusively(ctx, func() error { return g.roll(ctx, before, use) }))
	}
	return err
}

// finishRefused stores the acknowledgements that have found no room, for the jobs before a physical offset. That takes much less
// than moving them.
func (g *group) finishRefused(ctx context.Context, before int64) error {
	return g.editEach(ctx, g.selectJobs(func(j *job) bool { return j.state == refused && j.physical < before }), (*edit).finish)
}

// canMove reports whether retention may move a job. Two kinds of ordered jobs stay, and keep the messages behind them:
//
//   - those that POP consumers work on, because RocketMQ continues an ordered pop only at the group's offset;
//   - those of a closed group while their time runs, because only an open group records the messages behind them.
func (g *group) canMove(j *job, now int64) bool {
	switch {
	case !g.staysInPlace(j) || j.isUntouched():
		return true
	case g.queue != nil:
		return g.order != InRuns
	case j.gq.From != pops.FromTopic || !j.hasTime(now):
		return true
	}
	_, end := g.store.Reader().QueueBounds(j.gq.topic, j.gq.ID)
	return j.offset+1 >= end
}

// roll moves the group's pending messages out of the log before a physical offset.
func (g *group) roll(ctx context.Context, before int64, use reserve.Use) error {
	g.moving = use
	defer func() { g.moving = reserve.None }()
	if err := g.followResets(ctx); err != nil {
		return err
	}
	if err := g.writeAcks(ctx); err != nil {
		return err
	}
	now := g.store.Now()
	if err := g.addPending(before, now); err != nil {
		return err
	}
	var over, parked []*job
	for _, j := range g.selectJobs(func(j *job) bool { return j.physical < before && g.canMove(j, now) }) {
		if j.hasTime(now) || g.staysUnread(j) {
			parked = append(parked, j)
		} else {
			over = append(over, j)
		}
	}
	err := g.editEach(ctx, over, func(e *edit, j *job) { _ = e.move(j, false, "") }) // a job that stays keeps its segment
	if err == nil {
		err = g.park(ctx, parked)
	}
	return cmp.Or(err, g.publish(ctx, g.groupQueues, false)) // even after a failure, the offsets may pass the jobs that have moved
}

// staysUnread reports whether a job must not become a retry when it moves, because it only waits behind its key.
func (g *group) staysUnread(j *job) bool {
	mayWait := g.order.isOwn() || g.queue == nil
	return mayWait && j.inLine() && !j.gq.HasRetries()
}

// addUnread makes waiting jobs of a queue's unread messages before a physical offset.
func (g *group) addUnread(gq *groupQueue, before, now int64) error {
	unread := g.unreadCopies(gq)
	isCopy := gq.From != pops.FromTopic
	return unread.each(0, before, func(at int64, u consumequeue.Unit) {
		if !isCopy && g.lines.waiting >= MaxWaiting {
			return
		}
		j := g.add(gq, at)
		j.physical, j.size, j.since, j.deadline = u.PhysicalOffset, u.Size, now, now
		gq.next = at + 1
		if !isCopy {
			g.join(j, g.lines.ofQueue(gq), j.rank())
		} else if g.order != Unordered {
			g.unlined = append(g.unlined, j)
		}
		g.wait(j)
	})
}

// park gives jobs new records in the parking queue, and keeps their receipts and deadlines. The copies are stored first,
// because a check point needs their offsets. A copy without a check point is never read.
func (g *group) park(ctx context.Context, jobs []*job) error {
	if len(jobs) == 0 {
		return nil
	}
	copies := map[*job]parkedCopy{}
	err := g.editEach(ctx, jobs, func(e *edit, j *job) {
		var read Stored
		n := len(e.jobs)
		err := g.readJob(j, &read)
		if err == nil {
			err = e.addRetryCopy(j, &read, pops.ParkingQueue, j.attempt()-int(j.parkedTries()))
		}
		if err != nil {
			return // the job stays, and keeps its segment
		}
		e.claim(j, func() {
			results, _ := e.draft.Stored()
			copies[j] = parkedCopy{results[n].QueueOffset, results[n].PhysicalOffset, int32(results[n].Size)}
		})
	})
	if err != nil {
		return err
	}
	if err := g.store.WaitReadable(ctx); err != nil {
		return err
	}
	return g.editEach(ctx, jobs, func(e *edit, j *job) {
		if c, ok := copies[j]; ok {
			e.pointTo(j, c)
		}
	})
}

// parkedCopy is a record in the parking queue.
type parkedCopy struct {
	offset, physical int64
	size             int32
}

// parkedTries returns the attempts that the check point of a parked job counts. Its copy counts the others.
func (j *job) parkedTries() int32 {
	if j.inLine() {
		return 0
	}
	return int32(min(1, j.attempt()))
}

// pointTo makes a parked copy the record of its job.
func (e *edit) pointTo(j *job, c parkedCopy) {
	g := e.g
	parking := g.groupQueue(parkingQueue)
	a := e.dateIfInLine(j, j.until(j.deadline))
	a.tries = j.parkedTries()
	points := e.addPoint(j, parking, c.offset, a)
	e.leave(j)
	e.claim(j, func() {
		g.rememberPlace(j)
		j.earlier, j.tries = int32(j.attempt())-a.tries, a.tries
		j.points, j.logged, j.physical, j.size = points, pointed, c.physical, c.size
		g.relocate(j, parking, c.offset)
	})
}
