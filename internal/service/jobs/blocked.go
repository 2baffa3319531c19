package jobs

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A group with the order ByQueue does not read past an unfinished job, and its offset waits there. RocketMQ can then continue in order.
// Retention ends that once the job's segment is due: the job and the old messages behind it get check points, and can move.

// isHeldUp reports whether the unread messages of a queue may wait for a job. Retention keeps them as it keeps the job. An unread
// retry copy may belong to any queue.
func (g *group) isHeldUp(gq *groupQueue) bool {
	if g.order != ByQueue || gq.From != pops.FromTopic {
		return false
	}
	return g.hasLine(gq) || g.hasUnreadCopies()
}

func (g *group) hasLine(gq *groupQueue) bool {
	l := g.lines.ofQueue(gq)
	return l != nil && l.jobs > 0
}

// isBlocked reports whether the unread messages of a queue wait for a known job, so that retention can move them too. That does not hold
// if damage has set the group back.
func (g *group) isBlocked(gq *groupQueue) bool {
	return g.isHeldUp(gq) && g.hasLine(gq) && gq.next >= gq.pendingBefore
}

// addPending makes jobs of the unread retry copies before a physical offset, and of the messages there that a job blocks.
func (g *group) addPending(before, now int64) error {
	for _, gq := range g.retryQueues() {
		if err := g.addUnread(gq, before, now); err != nil {
			return err
		}
	}
	if err := g.joinAllLines(); err != nil {
		return err
	}
	for _, gq := range g.groupQueues {
		if !g.isBlocked(gq) {
			continue
		}
		if err := g.addUnread(gq, before, now); err != nil {
			return err
		}
	}
	return nil
}

// PassBlocked lets the offsets of ordered groups pass the jobs before a physical offset, and the messages behind them. A retention that
// keeps unconsumed messages goes by those offsets.
func (s *Service) PassBlocked(ctx context.Context, before int64) {
	if s.Hold {
		return
	}
	s.complain(s.turn.Do(ctx, func() (err error) {
		t := s.table.Load()
		if t == nil {
			return nil
		}
		for _, g := range t.all() {
			if g.holdsOffset() {
				err = cmp.Or(err, g.exclusively(ctx, func() error { return g.passBlocked(ctx, before) }))
			}
		}
		return err
	}))
}

// holdsOffset reports whether the group may have a job at which its offset waits for long.
func (g *group) holdsOffset() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	mayBeByQueue := g.order == ByQueue || g.queue == nil
	return mayBeByQueue && g.hasJobs()
}

func (g *group) passBlocked(ctx context.Context, before int64) error {
	if err := g.followResets(ctx); err != nil {
		return err
	}
	if err := g.writeAcks(ctx); err != nil {
		return err
	}
	now := g.store.Now()
	if g.queue != nil {
		if err := g.addPending(before, now); err != nil {
			return err
		}
	}
	old := g.selectJobs(func(j *job) bool {
		return j.physical < before && g.hasOwnKey(j) && g.staysInPlace(j) && g.canMove(j, now)
	})
	err := g.editEach(ctx, old, func(e *edit, j *job) { e.recordByPoint(j, j.until(j.deadline)) })
	return cmp.Or(err, g.publish(ctx, g.groupQueues, false))
}
