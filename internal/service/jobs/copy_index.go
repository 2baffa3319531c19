package jobs

import (
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// copyIndex finds a group's retry copies by the ids of their jobs. Only a copy's record has that id. So the first search reads all
// unfinished copies, and each later one reads those that have come since. A group that nobody searches has no index.
//
// Nothing removes an entry. The whole index goes when most of it is finished, or when the group goes back in a queue.
type copyIndex struct {
	places map[backlog.ID][]position
	size   int                   // of all lists in places
	next   map[*groupQueue]int64 // the first queue offset that it has not looked at
}

// copiesOf returns the places of a job's unfinished copies. The caller holds mu, and the turn, so that no job is being parked.
func (g *group) copiesOf(id backlog.ID) (found []position, _ error) {
	if err := g.indexCopies(); err != nil {
		return nil, err
	}
	for _, at := range g.copyIndex.places[id] {
		gq := g.byKey[at.QueueKey]
		if !gq.isUnfinished(at.offset) {
			continue
		}
		switch err := g.readAt(gq.QueueKey, at.offset, new(Stored)); {
		case err == nil:
			found = append(found, at)
		case !reader.IsGone(err): // which includes the copy of another group
			return nil, err
		}
	}
	return found, nil
}

// isUnfinished reports whether the record at a queue offset is a job, or will become one.
func (gq *groupQueue) isUnfinished(at int64) bool {
	hasUnread := gq.IsRead() || gq.apart
	isUnread := hasUnread && at >= gq.next && !gq.done[at]
	return isUnread || gq.jobs[at] != nil
}

func (g *group) indexCopies() error {
	if g.copyIndex == nil {
		g.copyIndex = &copyIndex{places: map[backlog.ID][]position{}, next: map[*groupQueue]int64{}}
	}
	src := g.source()
	defer src.Release()
	for _, gq := range g.groupQueues {
		if gq.From == pops.FromTopic {
			continue
		}
		if err := g.copyIndex.add(src, gq); err != nil {
			return err
		}
	}
	return nil
}

// add enters the new copies of a queue.
func (x *copyIndex) add(src source, gq *groupQueue) error {
	first, end := src.Bounds(gq.topic, gq.ID)
	from, known := x.next[gq]
	if !known {
		from = gq.next
		for at := range gq.jobs {
			from = min(from, at)
		}
	}
	for at := max(from, first); at < end; at++ {
		x.next[gq] = at
		if !gq.isUnfinished(at) {
			continue
		}
		r, err := state.Intact(src, gq.topic, gq.ID, at)
		if err != nil {
			return err
		}
		if r != nil {
			id := backlog.OriginalOf(r).ID()
			x.places[id] = append(x.places[id], position{gq.QueueKey, at})
			x.size++
		}
	}
	x.next[gq] = end
	return nil
}

// dropStaleIndex frees the index once most of its copies are finished.
func (g *group) dropStaleIndex() {
	if g.copyIndex == nil {
		return
	}
	unfinished := 0
	for gq, next := range g.copyIndex.next {
		unfinished += len(gq.jobs)
		if gq.IsRead() {
			unfinished += int(max(0, next-gq.next))
		}
	}
	if g.copyIndex.size > 2*unfinished+smallContainer {
		g.copyIndex = nil
	}
}
