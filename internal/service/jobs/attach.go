package jobs

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// attach opens a closed group. The caller holds the turn.
func (g *Group) attach(q *Queue) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue, g.damage, g.worked = q, nil, true
	g.markChanged()
	behindKeys := g.Open(q.Order(), q.MaxAttempts)
	if behindKeys > 0 && g.Order == board.Unordered && !q.remembers() {
		g.Logger.Error("messages wait behind their keys, but a consumer pops without an order, so they come in any order",
			"topic", g.Topic, "group", g.Name, "messages", behindKeys)
	}
	for id := range g.Store.Progress().GroupOffsets(g.Topic, g.Name) {
		g.QueueAt(pops.QueueKey{From: pops.FromTopic, ID: max(0, id)})
	}
	for _, gq := range g.Queues {
		if gq.Rewound || gq.Next < gq.Saved {
			q.trackReset(gq.QueueKey, gq.Next)
		}
	}
	g.lookEverywhere()
	g.dropTrimmed()
	g.updateListing()
}

// detach records all that an open group knows, and closes it. The caller holds the turn.
func (g *Group) detach(ctx context.Context) error {
	return g.Exclusively(ctx, func() error {
		defer g.forgetQueue()
		g.markChanged()
		g.updateListing()
		if err := g.flush(ctx, true); err != nil {
			g.diverged = true
			return fmt.Errorf("work queue %s: %w", g.Key, err)
		}
		return nil
	})
}

// EndDeleted closes a group once its deletion is stored. The caller holds mu and the turn.
func (g *Group) EndDeleted() {
	if q := g.queue; q != nil {
		q.close(fmt.Errorf("work queue %s: %w", q.key, ErrDeleted))
		q.Service.unregister(q)
	}
	g.forgetQueue()
	g.unclean, g.announcedAt, g.heldSince, g.diverged = false, -1, 0, false
}

// forgetQueue closes the group, and drops what only its Queue has needed. The next Queue may continue with this memory, and must
// find it as the log has it. The caller holds mu.
func (g *Group) forgetQueue() {
	g.InterruptHandlers(errQueueClosed)
	g.Close()
	g.queue, g.listed, g.takenOver, g.indexes = nil, listed{}, 0, indexes{}
	for _, gq := range g.Queues {
		gq.Watched = false
	}
}

// Load returns the number of the group's jobs whose time runs, and of the messages and retries that a request has yet to look at.
func (q *Queue) Load(r *Request) (jobs int, unread int64) {
	g := q.group.Load()
	if g == nil {
		return 0, 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gq := range g.Queues {
		if gq.Watched && r.reads(gq) {
			first, end := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
			unread += max(0, end-max(first, gq.Next))
		}
	}
	return len(g.Timeline), unread
}

// startAtEnd gives a new group its offsets. Even a topic without queues gets one, so that the group is new only once.
// They are durable once the caller has left the turn.
func (s *Service) startAtEnd(ctx context.Context, k pops.Key) error {
	err := s.Jointly(ctx, []pops.Key{k}, reserve.Completing, func(j *Joint) error {
		if g := j.Groups[0]; g.queue == nil && !g.unclean && s.Store.Progress().GroupOffsets(k.Topic, k.Name) == nil {
			for _, id := range slices.Compact(append([]int32{0}, j.View.QueueIDs(k.Topic)...)) {
				key := k.Queue(pops.FromTopic, id)
				at, err := s.startOf(key)
				if err != nil {
					return err
				}
				j.Edit(k).Restart(g.QueueAt(key.QueueKey), at)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if s.offsets.isSaveCheap(len(s.offsets.of(k))) {
		s.Turn.afterwards(s.offsets.saver()) // after a kill, RocketMQ would start at a later end
	} else {
		s.Turn.afterwards(s.Store.SyncLog)
	}
	return nil
}

// startOf returns where a new group begins that asks for the end of a queue.
func (s *Service) startOf(key pops.GroupQueueKey) (int64, error) {
	end := s.Store.NextOffset(key.Topic, key.ID)
	if s.Start == nil {
		return end, nil
	}
	return s.Start(key, end)
}
