package jobs

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A group with the order ByQueue does not read past an unfinished job, and its offset waits there. RocketMQ can then continue in order.
// Retention ends that once the job's segment is due: the job and the old messages behind it get check points, and can move.

// isHeldUp reports whether the unread messages of a queue may wait for a job. Retention keeps them as it keeps the job. An unread
// retry copy may belong to any queue.
func (g *Group) isHeldUp(gq *board.Queue) bool {
	if g.Order != board.ByQueue || gq.From != pops.FromTopic {
		return false
	}
	return g.Lines.HasJobsOf(gq) || g.hasUnreadCopies()
}

// isBlocked reports whether the unread messages of a queue wait for a known job, so that retention can move them too. That does not hold
// if damage has set the group back.
func (g *Group) isBlocked(gq *board.Queue) bool {
	return g.isHeldUp(gq) && g.Lines.HasJobsOf(gq) && gq.Next >= gq.PendingBefore
}

// PassBlocked lets the offsets of ordered groups pass the jobs before a physical offset, and the messages behind them. A retention that
// keeps unconsumed messages goes by those offsets.
func (s *Service) PassBlocked(ctx context.Context, before int64) {
	if s.Hold {
		return
	}
	s.Complain(s.Turn.Do(ctx, func() (err error) {
		t := s.table.Load()
		if t == nil {
			return nil
		}
		for _, g := range t.all() {
			if g.holdsOffset() {
				err = cmp.Or(err, g.Exclusively(ctx, func() error { return mover{g}.passBlocked(ctx, before) }))
			}
		}
		return err
	}))
}

// holdsOffset reports whether the group may have a job at which its offset waits for long.
func (g *Group) holdsOffset() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	mayBeByQueue := g.Order == board.ByQueue || g.queue == nil
	return mayBeByQueue && g.HasJobs()
}

// addPending makes jobs of the unread retry copies before a physical offset, and of the messages there that a job blocks.
func (m mover) addPending(before, now int64) error {
	for _, gq := range m.RetryQueues() {
		if err := m.addUnread(gq, before, now); err != nil {
			return err
		}
	}
	if err := m.joinAllLines(); err != nil {
		return err
	}
	for _, gq := range m.Queues {
		if !m.isBlocked(gq) {
			continue
		}
		if err := m.addUnread(gq, before, now); err != nil {
			return err
		}
	}
	return nil
}

func (m mover) passBlocked(ctx context.Context, before int64) error {
	if err := m.catchUp(ctx); err != nil {
		return err
	}
	now := m.Store.Now()
	if m.queue != nil {
		if err := m.addPending(before, now); err != nil {
			return err
		}
	}
	old := m.SelectJobs(func(j *board.Job) bool {
		return j.Physical < before && m.HasOwnKey(j) && m.StaysInPlace(j) && m.canMove(j, now)
	})
	err := m.editEach(ctx, old, func(e *Edit, j *board.Job) { e.recordByPoint(j, j.Until(j.Deadline)) })
	return cmp.Or(err, m.publish(ctx, m.Queues, false))
}
