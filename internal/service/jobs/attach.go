package jobs

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// attach opens a closed group. The caller holds the turn.
func (g *group) attach(q *Queue) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue, g.damage, g.worked = q, g.untraced, true
	g.markChanged()
	g.dropTrimmed()
	for id := range g.store.Progress().GroupOffsets(g.Topic, g.Name) {
		g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: max(0, id)})
	}
	for _, gq := range g.groupQueues {
		if gq.rewound || gq.next < gq.saved {
			q.trackReset(gq.QueueKey, gq.next)
		}
	}
	g.discover()
	g.updateListing()
}

// discover starts to read the queues that are new, and reports whether there are any. The group must be open.
func (g *group) discover() (found bool) {
	rd := g.store.Reader()
	for q := range rd.Queues(g.Topic) {
		g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: q.ID()})
	}
	for _, gq := range g.groupQueues {
		if !gq.watched && gq.IsRead() && rd.Queue(gq.topic, gq.ID) != nil {
			gq.watched, found = true, true
			go g.queue.watch(g.term, gq.topic, gq.ID)
		}
	}
	return found
}

// detach records all that an open group knows, and closes it. The caller holds the turn.
func (g *group) detach(ctx context.Context) error {
	return g.exclusively(ctx, func() error {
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

// forgetQueue closes the group, and drops what only its Queue has needed. The next Queue may continue with this memory, and must
// find it as the log has it. The caller holds mu.
func (g *group) forgetQueue() {
	g.queue, g.listed, g.takenOver, g.spares = nil, listed{}, 0, nil
	for _, gq := range g.groupQueues {
		gq.watched, gq.overtakers = false, nil
		for _, j := range gq.jobs {
			j.renewal = nil
		}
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
	for _, gq := range g.groupQueues {
		if gq.watched && r.reads(gq) {
			first, end := g.store.Reader().QueueBounds(gq.topic, gq.ID)
			unread += max(0, end-max(first, gq.next))
		}
	}
	return len(g.timeline), unread
}
