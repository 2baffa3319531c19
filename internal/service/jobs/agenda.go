package jobs

import (
	"maps"
	"math"
	"slices"
	"sync"
)

// never is the deadline of a group without running jobs.
const never = math.MaxInt64

// agenda lists the groups that the upkeep must visit. Any change makes a group active. A group rests once a whole tick has passed
// without one, and then costs nothing until the next change or the first deadline of its jobs.
type agenda struct {
	mu       sync.Mutex
	active   map[*Group]struct{}
	resting  map[*Group]int64 // those with a deadline, ms
	earliest int64            // no deadline in resting is before it
}

// reset forgets all groups.
func (a *agenda) reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active, a.resting, a.earliest = map[*Group]struct{}{}, map[*Group]int64{}, never
}

// add makes a group active, and reports whether none was active before.
func (a *agenda) add(g *Group) (first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first = len(a.active) == 0
	a.active[g] = struct{}{}
	delete(a.resting, g)
	return first
}

// rest ends the visits to a group until a deadline, unless the group has just changed.
func (a *agenda) rest(g *Group, deadline int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if g.recentlyActive.Load() {
		return
	}
	delete(a.active, g)
	if deadline != never {
		a.resting[g], a.earliest = deadline, min(a.earliest, deadline)
	}
}

// remove forgets a group that has left the group table.
func (a *agenda) remove(g *Group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.active, g)
	delete(a.resting, g)
}

// due makes the groups active whose deadline has come, and returns all active ones. Without a deadline it does not read the clock.
func (a *agenda) due(clock func() int64) []*Group {
	now := int64(math.MinInt64)
	if _, deadline := a.next(); deadline != never {
		now = clock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.earliest <= now {
		a.earliest = never
		for g, deadline := range a.resting {
			if deadline > now {
				a.earliest = min(a.earliest, deadline)
				continue
			}
			a.active[g] = struct{}{}
			delete(a.resting, g)
		}
	}
	return slices.Collect(maps.Keys(a.active))
}

// next reports whether a group is active, and returns the first deadline of the others.
func (a *agenda) next() (active bool, deadline int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.resting) == 0 {
		a.earliest = never
	}
	return len(a.active) > 0, a.earliest
}

// keepActive keeps the group active for two more ticks. It needs no lock, and does nothing for a group outside a group table.
func (g *Group) keepActive() {
	if g.term == nil || g.recentlyActive.Load() { // a load is cheaper than the swap
		return
	}
	if wasActive := g.recentlyActive.Swap(true); wasActive {
		return
	}
	if first := g.agenda.add(g); first {
		signal(g.nudged)
	}
}

// markChanged records a change of the group's memory, and keeps the group active. The caller holds mu.
func (g *Group) markChanged() {
	g.asRead = false
	g.keepActive()
}

// wakeNow keeps the group active after a change in the store that may concern all of its queues. An open group is then polled without waiting for a tick.
// The group may be nil.
func (g *Group) wakeNow() {
	if g != nil {
		g.news.all.Store(true)
		g.woken.Store(true)
		g.keepActive()
	}
}

// firstDeadline returns when the time of the next job ends, or never.
func (g *Group) firstDeadline() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.Timeline) == 0 {
		return never
	}
	return g.Timeline[0].Deadline
}
