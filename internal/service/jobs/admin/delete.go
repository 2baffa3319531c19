package admin

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// DeleteGroup ends the offsets, jobs and retries of a group in all topics, and closes its queues. It calls stored as Reset does.
func DeleteGroup(ctx context.Context, s *jobs.Service, name string, stored func()) error {
	return s.AsLeader(ctx, func() error {
		keys := s.KeysOf(name)
		err := s.Store.PauseDelays(ctx, func() error {
			return s.Jointly(ctx, keys, reserve.Removal, func(j *jobs.Joint) error { return deleteGroup(ctx, j, name, stored) })
		})
		if err != nil {
			return err
		}
		s.ForgetDeleted(ctx, name, keys)
		return nil
	})
}

func deleteGroup(ctx context.Context, j *jobs.Joint, name string, stored func()) error {
	all := pops.Key{Name: name}
	scheduled, err := j.View.Scheduled(ctx, all)
	if err != nil {
		return err
	}
	for _, w := range scheduled {
		j.Edit(w.Key).Group.QueueAt(w.QueueKey)
	}
	for _, id := range j.View.QueueIDs(all.Pulled().Topic) {
		j.Edit(all.Pulled()).Group.QueueAt(pops.QueueKey{From: pops.FromTopic, ID: id})
	}
	for _, g := range j.Groups {
		dissolve(j.Edit(g.Key), j.View)
	}
	j.Draft.RemoveOffsets(func(_, group string) bool { return group == name })
	j.Edit(all.Pulled()).Then(stored)
	hasPoint := func(open *board.Job) bool { return open.HasPoint() && open.Condition != board.Replaced } // dissolve ends the replaced ones
	for _, g := range j.Groups {
		for _, open := range g.SelectJobs(hasPoint) {
			j.Edit(g.Key).Drop(open)
			if err := j.MakeRoom(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// dissolve ends all of a group except its offsets and its check points.
func dissolve(e *jobs.Edit, v *backlog.View) {
	g := e.Group
	for _, j := range g.SelectJobs(func(j *board.Job) bool { return !j.HasPoint() }) {
		e.Drop(j)
	}
	for _, gq := range g.Queues {
		e.Then(func() { g.ForgetMarks(gq, -1) })
		_, end := v.Bounds(gq.Topic, gq.ID)
		unusedRetryQueue := gq.From != pops.FromTopic && end == 0
		if unusedRetryQueue || !gq.IsRead() {
			continue
		}
		e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkReset, Queue: gq.QueueKey})
		if gq.From != pops.FromTopic || g.Key == g.Pulled() || g.Key == g.Scheduled() {
			e.AddReset(gq, pops.Mark{Kind: pops.MarkEnded, Offset: end})
		} else {
			e.AddReset(gq, pops.Mark{Kind: pops.MarkFollowed, Since: g.Store.Now()})
		}
	}
	if g.HasLimits() || g.IsOpen() {
		e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkClosed})
	}
	e.Then(g.EndDeleted)
}
