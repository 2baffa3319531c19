package jobs

import (
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// news collects the queues of a group in which the store has changed something. Those who report a change must not wait for Group.mu.
type news struct {
	some, all atomic.Bool // there is news of some queues, or of all

	mu     sync.Mutex
	queues []pops.QueueKey
	listed map[pops.QueueKey]bool
}

// notify tells a group that a queue has grown, or that its offset there has changed. The group may be nil.
func (g *Group) notify(k pops.QueueKey) {
	if g == nil {
		return
	}
	n := &g.news
	n.mu.Lock()
	if !n.listed[k] {
		if n.listed == nil {
			n.listed = map[pops.QueueKey]bool{}
		}
		n.listed[k], n.queues = true, append(n.queues, k)
	}
	n.some.Store(true)
	n.mu.Unlock()
	g.woken.Store(true)
	g.keepActive()
}

// readNews makes the receivers and the next tick look at the queues in the news. The caller holds mu.
func (g *Group) readNews() {
	n := &g.news
	if n.all.Load() { // a load is cheaper than a swap
		n.all.Store(false)
		g.lookEverywhere()
		g.queue.wake()
	}
	if !n.some.Load() {
		return
	}
	var few [8]pops.QueueKey
	n.mu.Lock()
	n.some.Store(false)
	queues := append(few[:0], n.queues...)
	for _, k := range queues {
		delete(n.listed, k)
	}
	n.queues = n.queues[:0]
	n.mu.Unlock()
	for _, k := range queues {
		gq := g.ByKey[k]
		if gq == nil && g.queue != nil && k.IsRead() && g.Store.Reader().Queue(g.TopicOf(k.From), k.ID) != nil {
			gq = g.QueueAt(k)
		}
		if gq != nil {
			g.Touch(gq)
			g.look(gq)
		}
	}
}

// lookEverywhere makes the receivers and the next tick look at all queues.
func (g *Group) lookEverywhere() {
	for _, gq := range g.Queues {
		g.Touch(gq)
	}
	if g.queue != nil {
		g.known = -1
		g.findUnread()
	}
}

// findUnread finds the new queues and messages of an open group without waiting for the news.
func (g *Group) findUnread() {
	g.addNewQueues()
	for _, gq := range g.Queues {
		if !gq.Active || !gq.Watched {
			g.look(gq)
		}
	}
}

// addNewQueues gives the group each queue of its topic.
func (g *Group) addNewQueues() {
	rd := g.Store.Reader()
	if n := rd.QueuesAdded(); n != g.known {
		g.known = n
		for q := range rd.Queues(g.Topic) {
			g.QueueAt(pops.QueueKey{From: pops.FromTopic, ID: q.ID()})
		}
	}
}

// look activates a queue of an open group if it has unread messages.
func (g *Group) look(gq *board.Queue) {
	if g.queue == nil || !gq.IsRead() {
		return
	}
	q := g.Store.Reader().Queue(gq.Topic, gq.ID)
	if q == nil {
		return
	}
	if !gq.Watched {
		gq.Watched = true
		g.Touch(gq)
		g.Activate(gq)
	} else if _, end := g.Store.Visible(q); gq.Next < end {
		g.Activate(gq)
	} else if !gq.Active {
		g.hasCaughtUp(gq)
	}
}

// hasCaughtUp asks for news of a queue that seems to have no unread message, and reports whether it still has none.
func (g *Group) hasCaughtUp(gq *board.Queue) bool {
	g.audiences.expect(gq.Topic, gq.ID)
	_, end := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
	if gq.Next < end {
		g.Activate(gq)
	}
	return gq.Next >= end
}
