package jobs

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ErrDeleted ends the consumers of a deleted group.
var ErrDeleted = fmt.Errorf("the consumer group was deleted: %w", mappedfile.ErrClosed)

// DeleteGroup ends the offsets, jobs and retries of a group in all topics, and closes its queues. It calls stored as Reset does.
func (s *Service) DeleteGroup(ctx context.Context, name string, stored func()) error {
	return s.asLeader(ctx, func() error {
		keys := s.keysOf(name)
		err := s.store.PauseDelays(ctx, func() error {
			return s.jointly(ctx, keys, reserve.Removal, func(j *joint) error { return j.deleteGroup(ctx, name, stored) })
		})
		if err != nil {
			return err
		}
		s.forgetUnentered(name)
		s.pulled.Delete(name)
		// RocketMQ learns of the deletion from these files. The log has it already, so a failure is only logged.
		groups := s.groupsFor(keys)
		s.complain(s.saveOrders(groups))
		if s.isSaveCheap(0) {
			s.saveOffsetsForRocketMQ()
		}
		s.dropSpent(groups)
		return nil
	})
}

// keysOf returns the keys under which a group may have work. The caller holds the turn.
func (s *Service) keysOf(name string) []pops.Key {
	keys := []pops.Key{pops.Key{Name: name}.Pulled(), pops.Key{Name: name}.Scheduled()}
	for _, g := range s.table.Load().named(name) {
		keys = append(keys, g.Key)
	}
	for topic := range s.store.Topics(names.RetryPrefix + name) {
		if k, from := pops.KeyOf(topic, name); from != pops.FromTopic {
			keys = append(keys, k)
		}
	}
	return keys
}

func (j *joint) deleteGroup(ctx context.Context, name string, stored func()) error {
	all := pops.Key{Name: name}
	scheduled, err := j.view.Scheduled(ctx, all)
	if err != nil {
		return err
	}
	for _, w := range scheduled {
		j.edit(w.Key).g.groupQueue(w.QueueKey)
	}
	for _, id := range j.view.QueueIDs(all.Pulled().Topic) {
		j.edit(all.Pulled()).g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: id})
	}
	for _, g := range j.groups {
		j.edit(g.Key).dissolve(j.view)
	}
	j.draft.RemoveOffsets(func(_, group string) bool { return group == name })
	j.edit(all.Pulled()).then(stored)
	for _, g := range j.groups {
		for _, open := range g.selectJobs(func(open *job) bool { return open.hasPoint() }) {
			j.edit(g.Key).drop(open)
			if err := j.makeRoom(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// dissolve ends all of a group except its offsets and its check points.
func (e *edit) dissolve(v *backlog.View) {
	g := e.g
	for _, j := range g.selectJobs(func(j *job) bool { return !j.hasPoint() }) {
		e.drop(j)
	}
	for _, gq := range g.groupQueues {
		e.then(func() { g.forgetMarks(gq, -1) })
		_, end := v.Bounds(gq.topic, gq.ID)
		unusedRetryQueue := gq.From != pops.FromTopic && end == 0
		if unusedRetryQueue || !gq.IsRead() {
			continue
		}
		e.marks = append(e.marks, pops.Mark{Kind: pops.MarkReset, Queue: gq.QueueKey})
		if gq.From != pops.FromTopic || g.Key == g.Pulled() || g.Key == g.Scheduled() {
			e.addReset(gq, pops.Mark{Kind: pops.MarkEnded, Offset: end})
		} else {
			e.addReset(gq, pops.Mark{Kind: pops.MarkFollowed, Since: g.store.Now()})
		}
	}
	if g.hasLimits() || g.queue != nil {
		e.marks = append(e.marks, pops.Mark{Kind: pops.MarkClosed})
	}
	e.then(func() {
		if q := g.queue; q != nil {
			q.close(fmt.Errorf("work queue %s: %w", q.key, ErrDeleted))
			g.unregister(q)
		}
		g.forgetQueue()
		g.unclean, g.announcedAt, g.diverged = false, -1, false
	})
}
