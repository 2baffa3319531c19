package admin

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Reset moves a group, and returns how much work that has ended. It calls stored once the offsets have moved, even if it fails
// after that. It does not wait for the disk.
func Reset(ctx context.Context, s *jobs.Service, k pops.Key, r *backlog.Reset, stored func()) (ended int, _ error) {
	if err := pops.CheckTakeover(s.FS); err != nil {
		return 0, err
	}
	reset := func(j *jobs.Joint) error {
		work, err := j.View.Plan(ctx, k, r)
		if err != nil {
			return err
		}
		targets := map[int32]int64{}
		for _, m := range r.Moves {
			moveQueue(j.Edit(k), m)
			targets[m.ID] = m.To
		}
		recordFinishedRetries(j.Edit(k))
		j.Edit(k).Then(stored)
		if s.QueueOf(k) != nil {
			err = s.CheckOffsetsInLog(k.Topic, targets)
		}
		for ended = 0; ended < len(work) && err == nil; ended++ {
			endWork(j, &work[ended])
			err = j.MakeRoom(ctx)
		}
		return err
	}
	err := s.AsLeader(ctx, func() error {
		if err := s.Store.PauseDelays(ctx, func() error { return s.Jointly(ctx, jobs.PartsOf(k), reserve.Removal, reset) }); err != nil {
			return err
		}
		s.PassEnded(ctx, k, pops.FromRetry, pops.FromRetryV2)
		s.SaveForRocketMQ(true, k)
		return nil
	})
	return ended, err
}

// endWork ends work that a reset replays or skips. A job in the topic gets no mark, because that would hide its message.
func endWork(j *jobs.Joint, w *backlog.Work) {
	if w.IsCopy() {
		j.EndCopy(w.Place)
		return
	}
	e := j.Edit(w.Key)
	if open := e.Group.QueueAt(w.QueueKey).Jobs[w.Offset]; open != nil && open.HasPoint() {
		e.Drop(open)
	}
}

// recordFinishedRetries keeps a crash from bringing back the retries that were acknowledged only in memory.
func recordFinishedRetries(e *jobs.Edit) {
	for _, gq := range e.Group.Queues {
		if gq.From == pops.FromTopic {
			continue
		}
		for at := range e.Group.Unmarked(gq, gq.Saved) {
			e.MarkDone(gq, at)
		}
	}
}

// moveQueue continues a queue at the target of a reset, and handles its jobs without a check point. The group's offset stays at the
// first of them that keeps its place.
func moveQueue(e *jobs.Edit, m backlog.Move) {
	g := e.Group
	gq, next := g.QueueAt(pops.QueueKey{From: pops.FromTopic, ID: m.ID}), m.To
	keepsUnread := !m.Skips && gq.Next < min(m.First, gq.PendingBefore)
	if keepsUnread {
		next = gq.Next
	} else if !m.Skips {
		next = min(m.To, max(gq.Next, m.First))
	}
	var kept []*board.Job
	saved := next
	for _, j := range gq.SortedJobs() {
		switch at := j.Offset; {
		case j.HasPoint():
		case m.Ends(at):
			e.Drop(j)
		default:
			kept = append(kept, j)
			if g.StaysInPlace(j) {
				saved = min(saved, at)
			}
		}
	}
	e.Restart(gq, saved)
	if keepsUnread {
		e.KeepUnread(gq, gq.PendingBefore)
	}
	e.AddReset(gq, pops.Mark{Kind: pops.MarkMoved, Offset: saved, Since: g.Store.Now()})
	e.Then(func() { gq.Next = max(gq.Next, min(next, m.End)) })
	for at := range state.Offsets(g.Source(), gq.Topic, gq.ID, saved, m.To) {
		needNotComeAgain := at < next || gq.Done[at]
		if gq.Jobs[at] == nil && needNotComeAgain {
			e.MarkDone(gq, at)
		}
	}
	if goesBack := m.To < m.From; !goesBack {
		e.KeepCancelled(gq, m.To)
	}
	for _, j := range kept {
		e.RecordAgain(j)
	}
}

// Follow records that a pull consumer has followed a reset to a queue offset.
func Follow(ctx context.Context, s *jobs.Service, key pops.GroupQueueKey, target int64) {
	s.Complain(s.AsLeader(ctx, func() error {
		g := s.GroupsFor([]pops.Key{key.Key})[0]
		return g.Exclusively(ctx, func() error {
			e := g.NewEdit()
			if gq := g.QueueAt(key.QueueKey); gq.Target == target {
				e.AddReset(gq, pops.Mark{Kind: pops.MarkFollowed})
			}
			return e.Commit(ctx)
		})
	}))
}

// Unfollowed returns the target of a reset that no pull consumer has followed, and from which the group has not moved since.
func Unfollowed(ctx context.Context, s *jobs.Service, key pops.GroupQueueKey) (target int64, ok bool, _ error) {
	resets, _, err := s.MarksAt(ctx, pops.Place{GroupQueueKey: key})
	if !resets.Unfollowed {
		return 0, false, err
	}
	at, ok := s.Store.Progress().Offset(key.Topic, key.Name, key.ID)
	return at, ok && at == resets.Target, nil
}

// DropOrder makes a closed group unordered in a topic, until a queue asks for an order again.
func DropOrder(ctx context.Context, s *jobs.Service, k pops.Key) error {
	return s.Turn.Do(ctx, func() error {
		if s.QueueOf(k) != nil {
			return fmt.Errorf("%w; close it first", jobs.ErrInUse)
		}
		return s.DropOrder(ctx, k)
	})
}
