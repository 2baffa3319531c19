package jobs

import (
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// copyIndex finds a group's retry copies by the ids of their jobs. Only a copy's record has that id. So the first search reads all
// unfinished copies, and each later one reads those that have come since. A group that nobody searches has no index.
//
// Nothing removes an entry. The whole index goes when most of it is finished, or when the group goes back in a queue.
type copyIndex struct {
	places map[backlog.ID][]board.Position
	size   int                    // of all lists in places
	next   map[*board.Queue]int64 // the first queue offset that it has not looked at
}

// CopiesOf returns the places of a job's unfinished copies. The caller holds mu.
func (g *Group) CopiesOf(id backlog.ID) (found []board.Position, _ error) {
	if err := g.indexCopies(); err != nil {
		return nil, err
	}
	for _, at := range g.copyIndex.places[id] {
		gq := g.ByKey[at.QueueKey]
		if !gq.IsUnfinished(at.Offset) {
			continue
		}
		switch err := g.ReadAt(gq.QueueKey, at.Offset, new(Stored)); {
		case err == nil:
			found = append(found, at)
		case !reader.IsGone(err): // which includes the copy of another group
			return nil, err
		}
	}
	return found, nil
}

func (g *Group) indexCopies() error {
	if g.copyIndex == nil {
		g.copyIndex = &copyIndex{places: map[backlog.ID][]board.Position{}, next: map[*board.Queue]int64{}}
	}
	src := g.Source()
	defer src.Release()
	for _, gq := range g.Queues {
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
func (x *copyIndex) add(src source, gq *board.Queue) error {
	first, end := src.Bounds(gq.Topic, gq.ID)
	from, known := x.next[gq]
	if !known {
		from = gq.Next
		for at := range gq.Jobs {
			from = min(from, at)
		}
	}
	for at := range state.Offsets(src, gq.Topic, gq.ID, max(from, first), end) {
		x.next[gq] = at
		if !gq.IsUnfinished(at) {
			continue
		}
		r, err := state.Intact(src, gq.Topic, gq.ID, at)
		if err != nil {
			return err
		}
		if r != nil {
			id := backlog.OriginalOf(r).ID()
			x.places[id] = append(x.places[id], board.Position{QueueKey: gq.QueueKey, Offset: at})
			x.size++
		}
	}
	x.next[gq] = end
	return nil
}

// smallIndex is the number of finished copies that an index may keep in any case.
const smallIndex = 1024

// dropStaleIndex frees the index once most of its copies are finished.
func (g *Group) dropStaleIndex() {
	if g.copyIndex == nil {
		return
	}
	unfinished := 0
	for gq, next := range g.copyIndex.next {
		unfinished += len(gq.Jobs)
		if gq.IsRead() {
			unfinished += int(max(0, next-gq.Next))
		}
	}
	if g.copyIndex.size > 2*unfinished+smallIndex {
		g.copyIndex = nil
	}
}
