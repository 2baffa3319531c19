package jobs

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A group with the order ByQueue does not read past an unfinished job, and its offset waits there. RocketMQ can then continue in order.
// Retention ends that once the job's segment is due: the job and the old messages behind it get check points, and can move.

// isHeldUp reports whether the unread messages of a queue wait for a job. Retention keeps them as it keeps the job.
func (g *group) isHeldUp(gq *groupQueue) bool {
	if g.order != ByQueue || gq.From != pops.FromTopic {
		return false
	}
	l := g.lines.ofQueue(gq)
	return l != nil && l.jobs > 0
}

// isBlocked is isHeldUp for a queue whose messages retention may move too. That needs no more than their order, unless damage
// has set the group back.
func (g *group) isBlocked(gq *groupQueue) bool { return g.isHeldUp(gq) && gq.next >= gq.pendingBefore }

// PassBlocked lets the offsets of ordered groups pass the jobs before a physical offset, and the messages behind them. A retention that
// keeps unconsumed messages goes by those offsets. It does nothing for a group whose messages are too many to be moved.
func (s *Service) PassBlocked(ctx context.Context, before int64) {
	if s.Hold {
		return
	}
	s.complain(s.turn.Do(ctx, func() (err error) {
		t := s.table.Load()
		if t == nil {
			return nil
		}
		for k, g := range t.all() {
			if !g.holdsOffset() {
				continue
			}
			if all, _ := pendingOf(map[pops.Key]*group{k: g}); s.rollIsWorthIt(all, before) {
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
	for _, gq := range g.groupQueues {
		if !g.isBlocked(gq) {
			continue
		}
		if err := g.addUnread(gq, before, now); err != nil {
			return err
		}
	}
	old := g.selectJobs(func(j *job) bool { return j.physical < before && g.hasOwnKey(j) && g.staysInPlace(j) && g.canMove(j, now) })
	err := g.editEach(ctx, old, func(e *edit, j *job) { e.recordByPoint(j, j.until(j.deadline)) })
	return cmp.Or(err, g.publish(ctx, g.groupQueues, false))
}
