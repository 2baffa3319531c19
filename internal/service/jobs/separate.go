package jobs

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// With useSeparateRetryQueue, RocketMQ 5.5 gives a retry topic one queue for each queue of the topic. A group reads only queue 0, so
// the unread retries of the others move there. Until then, retention keeps them.

// hasAnyRetryQueue is hasRetryQueue for all queue ids. It is too slow for a request.
func (s *shared) hasAnyRetryQueue(k pops.Key) bool {
	for _, topic := range queueTopics(k)[1:] {
		for range s.Store.Reader().Queues(topic) {
			return true
		}
	}
	return false
}

// findSeparateRetries marks the queues of a new group that may have such retries.
func (g *Group) findSeparateRetries() {
	for _, from := range [...]pops.From{pops.FromRetry, pops.FromRetryV2} {
		for q := range g.Store.Reader().Queues(g.TopicOf(from)) {
			k := pops.QueueKey{From: from, ID: q.ID()}
			if k.IsRead() {
				continue
			}
			first, end := g.Store.Visible(q)
			at, known := g.Store.Progress().Offset(q.Topic(), g.Name, k.ID)
			if at = max(at, first); at >= end {
				continue
			}
			if !known { // a kill may have lost the offset, or the queue holds only parked jobs or those of another group
				known = !g.IsParking(q) && g.ReadAt(k, at, new(Stored)) == nil
			}
			if known {
				g.QueueAt(k).Apart, g.unmerged = true, true
			}
		}
	}
}

// mergeRetries moves those retries. The caller holds the turn.
func (u *upkeep) mergeRetries(ctx context.Context, g *Group) error {
	if !g.unmerged {
		return nil
	}
	g.keepActive()
	if u.surveying.Held() {
		return nil
	}
	err := u.Jointly(ctx, []pops.Key{g.Key}, reserve.Completing, func(j *Joint) error {
		work, err := j.View.Copied(ctx, g.Key)
		if err != nil {
			return err
		}
		work = slices.DeleteFunc(work, func(w backlog.Work) bool { return w.IsRead() })
		return j.CopyRetries(ctx, g.Key, work)
	})
	if err != nil {
		return err
	}
	u.PassEnded(ctx, g.Key, pops.FromRetry, pops.FromRetryV2)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gq := range g.Queues {
		gq.Apart = false
	}
	g.unmerged = false
	return nil
}
