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
	g.queue, g.damage, g.worked = q, nil, true
	g.markChanged()
	g.beginOrder(q.Order())
	for id := range g.store.Progress().GroupOffsets(g.Topic, g.Name) {
		g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: max(0, id)})
	}
	for _, gq := range g.groupQueues {
		if gq.rewound || gq.next < gq.saved {
			q.trackReset(gq.QueueKey, gq.next)
		}
	}
	g.lookEverywhere()
	g.dropTrimmed()
	g.updateListing()
}

// beginOrder makes the jobs of a group that has just opened follow its order.
func (g *group) beginOrder(o Order) {
	g.order = o
	behindKeys := 0
	for _, j := range g.selectJobs(func(*job) bool { return true }) {
		if j.isBehindKey() {
			behindKeys++
		}
		if o != Unordered {
			g.unlined = append(g.unlined, j)
		}
		hasFailedToMove := j.state == due // an open group can hand it out in place
		mustMove := j.state == waiting && j.hasPoint() && g.needsCopy(j)
		if hasFailedToMove || mustMove {
			g.schedule(j, due, 0)
		}
	}
	if behindKeys > 0 && o == Unordered && !g.queue.remembers() {
		g.logger.Error("messages wait behind their keys, but a consumer pops without an order, so they come in any order",
			"topic", g.Topic, "group", g.Name, "messages", behindKeys)
	}
}

// endOrder undoes beginOrder. The retry copies that the group has only lined up are unread again.
func (g *group) endOrder() {
	for _, gq := range g.groupQueues {
		for _, j := range gq.sortedJobs() {
			if j.isUntouched() && j.state == waiting && g.staysInPlace(j) {
				gq.next = min(gq.next, j.offset)
				g.remove(j)
			}
		}
	}
	g.dissolveLines(g.groupQueues)
	g.order, g.unlined = Unordered, nil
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
	g.interruptHandlers(errQueueClosed)
	g.finishCancelled()
	g.endOrder()
	g.queue, g.listed, g.takenOver, g.spares, g.keptEdit, g.copyIndex = nil, listed{}, 0, nil, nil, nil
	for _, gq := range g.groupQueues {
		gq.watched = false
	}
	for j := range g.renewed {
		g.endRenewal(j)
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
