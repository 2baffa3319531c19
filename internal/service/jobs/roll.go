package jobs

import (
	"cmp"
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// To roll is to write the pending messages of old segments again at the end of the log. A job whose time is over becomes a retry
// copy. Any other job is parked: it stays the same job, with a new record. Each copy keeps its rank, so the order of the moves is free.

// RollCost estimates the bytes that a moved job adds to the log besides its message.
const RollCost = 128

// worstRollCost is RollCost for a job with a check point and a mark of its own.
const worstRollCost = 1 << 10

// firstRollCost estimates the bytes of the queues and tables that a move creates if no group has stored a mark yet.
const firstRollCost = 48 << 10

// mover is a group that retention has exclusively.
type mover struct{ *Group }

func (s *Service) roll(ctx context.Context, d service.Deletion) error {
	before, insist := d.Before, d.Asked || d.Urgency == service.Forced
	if err := s.NeedTable(ctx); err != nil {
		return err
	}
	_ = s.Store.WaitReadable(ctx) // for the newest copies; those that are missed keep their segment
	groups := s.table.Load().all()
	for _, g := range groups {
		s.Complain(g.Exclusively(ctx, func() error { return mover{g}.finishRefused(ctx, cmp.Or(d.Tight, before)) }))
	}
	if !d.MayMoveJobs {
		return nil
	}
	all, _ := pendingOf(groups)
	if n, _, err := all.within(0, before); n == 0 || err != nil {
		return err
	}
	if start, _ := s.Store.Reader().Bounds(); start < s.vacated && !insist {
		before = min(before, s.vacated)
	}
	if d.Tight > 0 && d.Urgency != service.Forced {
		before = min(before, d.Tight)
		if pops.Journal(s.Source()).To == 0 && s.Reserve.Lacks(reserve.Freeing, firstRollCost) {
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
		err = errors.Join(err, g.Exclusively(ctx, func() error { return mover{g}.roll(ctx, before, use) }))
	}
	return err
}

// canMove reports whether retention may move a job. Two kinds of ordered jobs stay, and keep the messages behind them:
//
//   - those that POP consumers work on, because RocketMQ continues an ordered pop only at the group's offset;
//   - those of a closed group while their time runs, because only an open group records the messages behind them.
func (g *Group) canMove(j *board.Job, now int64) bool {
	switch {
	case !g.StaysInPlace(j) || j.IsUntouched():
		return true
	case g.queue != nil:
		return g.Order != board.InRuns
	case j.Queue.From != pops.FromTopic || !j.HasTime(now):
		return true
	}
	_, end := g.Store.Reader().QueueBounds(j.Queue.Topic, j.Queue.ID)
	return j.Offset+1 >= end
}

// finishRefused stores the acknowledgements that have found no room, for the jobs before a physical offset. That takes much less
// than moving them.
func (m mover) finishRefused(ctx context.Context, before int64) error {
	return m.editEach(ctx, m.SelectJobs(func(j *board.Job) bool { return j.State == board.Refused && j.Physical < before }), (*Edit).finish)
}

// roll moves the group's pending messages out of the log before a physical offset.
func (m mover) roll(ctx context.Context, before int64, use reserve.Use) error {
	m.moving = use
	defer func() { m.moving = reserve.None }()
	if err := m.catchUp(ctx); err != nil {
		return err
	}
	now := m.Store.Now()
	if err := m.addPending(before, now); err != nil {
		return err
	}
	var over, parked []*board.Job
	for _, j := range m.SelectJobs(func(j *board.Job) bool { return j.Physical < before && m.canMove(j, now) }) {
		if j.HasTime(now) || m.StaysUnread(j) {
			parked = append(parked, j)
		} else {
			over = append(over, j)
		}
	}
	err := m.editEach(ctx, over, func(e *Edit, j *board.Job) { _ = e.move(j, false, "") }) // a job that stays keeps its segment
	if err == nil {
		err = m.park(ctx, parked)
	}
	return cmp.Or(err, m.publish(ctx, m.Queues, false)) // even after a failure, the offsets may pass the jobs that have moved
}

// addUnread makes waiting jobs of a queue's unread messages before a physical offset.
func (m mover) addUnread(gq *board.Queue, before, now int64) error {
	unread := m.unreadCopies(gq)
	isCopy := gq.From != pops.FromTopic
	return unread.each(0, before, func(at int64, u consumequeue.Unit) {
		if !isCopy && m.Lines.Waiting >= MaxWaiting {
			return
		}
		j := m.Add(gq, at)
		j.Physical, j.Size, j.Since, j.Deadline = u.PhysicalOffset, u.Size, now, now
		gq.Next = at + 1
		if !isCopy {
			m.Join(j, m.Lines.OfQueue(gq), j.Rank())
		} else if m.Order != board.Unordered {
			m.Unlined = append(m.Unlined, j)
		}
		m.Wait(j)
	})
}

// park gives jobs new records in the parking queue, and keeps their receipts and deadlines. The copies are stored first,
// because a check point needs their offsets. A copy without a check point is never read.
func (m mover) park(ctx context.Context, jobs []*board.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	copies := map[*board.Job]parkedCopy{}
	err := m.editEach(ctx, jobs, func(e *Edit, j *board.Job) {
		var read Stored
		n := len(e.jobs)
		err := m.readJob(j, &read)
		if err == nil {
			err = e.AddRetryCopy(j, &read, pops.ParkingQueue, j.Attempt()-int(j.ParkedTries()))
		}
		if err != nil {
			return // the job stays, and keeps its segment
		}
		e.Claim(j, func() {
			results, _ := e.draft.Stored()
			copies[j] = parkedCopy{results[n].QueueOffset, results[n].PhysicalOffset, int32(results[n].Size)}
		})
	})
	if err != nil {
		return err
	}
	if err := m.Store.WaitReadable(ctx); err != nil {
		return err
	}
	return m.editEach(ctx, jobs, func(e *Edit, j *board.Job) {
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

// pointTo makes a parked copy the record of its job.
func (e *Edit) pointTo(j *board.Job, c parkedCopy) {
	g := e.Group
	parking := g.QueueAt(parkingQueue)
	a := e.dateIfInLine(j, j.Until(j.Deadline))
	a.Tries = j.ParkedTries()
	points := e.addPoint(j, parking, c.offset, a)
	e.Leave(j)
	e.Claim(j, func() {
		g.RememberPlace(j)
		j.Earlier, j.Tries = int32(j.Attempt())-a.Tries, a.Tries
		j.Points, j.Logged, j.Physical, j.Size = points, board.Pointed, c.physical, c.size
		g.Relocate(j, parking, c.offset)
	})
}
