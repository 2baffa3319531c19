package jobs

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Reset moves a group, and returns how much work that has ended. It calls stored once the offsets have moved, even if it fails
// after that. It does not wait for the disk.
func (s *Service) Reset(ctx context.Context, k pops.Key, r *backlog.Reset, stored func()) (ended int, _ error) {
	if err := pops.CheckTakeover(s.FS); err != nil {
		return 0, err
	}
	reset := func(j *joint) error {
		work, err := j.view.Plan(ctx, k, r)
		if err != nil {
			return err
		}
		targets := map[int32]int64{}
		for _, m := range r.Moves {
			j.edit(k).moveQueue(m)
			targets[m.ID] = m.To
		}
		j.edit(k).recordFinishedRetries()
		j.edit(k).then(stored)
		if s.queueOf(k) != nil {
			err = s.checkOffsetsInLog(k.Topic, targets)
		}
		for ended = 0; ended < len(work) && err == nil; ended++ {
			j.endWork(&work[ended])
			err = j.makeRoom(ctx)
		}
		return err
	}
	err := s.asLeader(ctx, func() error {
		if err := s.store.PauseDelays(ctx, func() error { return s.jointly(ctx, partsOf(k), reserve.Removal, reset) }); err != nil {
			return err
		}
		s.passEnded(ctx, k, pops.FromRetry, pops.FromRetryV2)
		s.saveForRocketMQ(k)
		return nil
	})
	return ended, err
}

// endWork ends work that a reset replays or skips. A job in the topic gets no mark, because that would hide its message.
func (j *joint) endWork(w *backlog.Work) {
	if w.IsCopy() {
		j.endCopy(w.Place)
		return
	}
	e := j.edit(w.Key)
	if open := e.g.groupQueue(w.QueueKey).jobs[w.Offset]; open != nil && open.hasPoint() {
		e.drop(open)
	}
}

// recordFinishedRetries keeps a crash from bringing back the retries that were acknowledged only in memory.
func (e *edit) recordFinishedRetries() {
	for _, gq := range e.g.groupQueues {
		if gq.From == pops.FromTopic {
			continue
		}
		for at := range e.g.unmarked(gq, gq.saved) {
			e.markDone(gq, at)
		}
	}
}

// drop ends a job, and leaves it to the group's offset whether the message comes again.
func (e *edit) drop(j *job) {
	e.ackPoints(j)
	e.claim(j, func() { e.g.remove(j) })
}

// moveQueue continues a queue at the target of a reset, and handles its jobs without a check point. The group's offset stays at the
// first of them that keeps its place.
func (e *edit) moveQueue(m backlog.Move) {
	g := e.g
	gq, next := g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: m.ID}), m.To
	if !m.Skips {
		next = min(m.To, max(gq.next, m.First))
	}
	var kept []*job
	saved := next
	for _, j := range gq.sortedJobs() {
		switch at := j.offset; {
		case j.hasPoint():
		case m.Skips || at >= m.To:
			e.drop(j)
		default:
			kept = append(kept, j)
			if g.staysInPlace(j) {
				saved = min(saved, at)
			}
		}
	}
	e.restart(gq, saved)
	e.addReset(gq, pops.Mark{Kind: pops.MarkMoved, Offset: saved, Since: g.store.Now()})
	e.then(func() { gq.next = max(gq.next, min(next, m.End)) })
	for at := saved; at < m.To; at++ {
		needNotComeAgain := at < next || gq.done[at]
		if gq.jobs[at] == nil && needNotComeAgain {
			e.markDone(gq, at)
		}
	}
	if goesBack := m.To < m.From; !goesBack {
		e.keepCancelled(gq, m.To)
	}
	for _, j := range kept {
		a := j.until(j.deadline)
		a.lastError = g.lastErrors[j] // the restart has ended the mark that had it
		e.record(j, a)
	}
}

// keepCancelled cancels the unread messages from a queue offset on again, after a restart.
func (e *edit) keepCancelled(gq *groupQueue, from int64) {
	for _, at := range slices.Sorted(maps.Keys(gq.cancelled)) {
		if at >= from && gq.done[at] {
			e.cancelUnread(gq, at)
		}
	}
}

// restart sets the group's offset in a queue, and ends the marks of its jobs.
func (e *edit) restart(gq *groupQueue, offset int64) {
	e.setOffset(gq, pops.MarkReset, offset)
	e.then(func() { e.g.forgetMarks(gq, offset) })
}

// forgetMarks does to the memory what pops.MarkReset does to the log.
func (g *group) forgetMarks(gq *groupQueue, saved int64) {
	g.seek(gq, saved)
	gq.minPop, gq.pendingBefore, gq.rewound, gq.overtakers = gq.maxPop+1, 0, false, nil
	gq.clearDone()
}

// addReset adds a mark that changes the pops.Resets of a group's queue.
func (e *edit) addReset(gq *groupQueue, m pops.Mark) {
	m.Queue = gq.QueueKey
	e.marks = append(e.marks, m)
	e.then(func() {
		gq.Apply(m)
		gq.next = max(gq.next, gq.Ended)
	})
}

// saveForRocketMQ saves the files from which RocketMQ learns of a change. The log has it already, so a failure is only logged.
// The caller holds the turn.
func (s *Service) saveForRocketMQ(keys ...pops.Key) {
	s.complain(s.saveOrders(s.groupsFor(keys)))
	s.saveOffsetsForRocketMQ()
}

// Follow records that a pull consumer has followed a reset to a queue offset.
func (s *Service) Follow(ctx context.Context, key pops.GroupQueueKey, target int64) {
	s.complain(s.asLeader(ctx, func() error {
		g := s.groupsFor([]pops.Key{key.Key})[0]
		return g.exclusively(ctx, func() error {
			e := g.newEdit()
			if gq := g.groupQueue(key.QueueKey); gq.Target == target {
				e.addReset(gq, pops.Mark{Kind: pops.MarkFollowed})
			}
			return e.commit(ctx)
		})
	}))
}
