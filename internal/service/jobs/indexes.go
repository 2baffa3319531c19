package jobs

import (
	"hash/maphash"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Only a job's record has its name, and the id of a copy or of a timed job. So the first search reads all unfinished records, and each
// later one reads those that have come since. A group that nobody searches has no index, and plain jobs pay nothing.
//
// Nothing removes an entry. A whole index goes when most of it is finished, or when the group goes back in a queue.

// indexes are those of a group. Each may be nil.
type indexes struct {
	ofCopies *copyIndex
	ofLabels *labelIndex
}

// copyIndex finds a group's retry copies by the ids of their jobs.
type copyIndex struct {
	bookmarks
	places map[jobid.ID][]board.Position
	size   int // the copies in places
}

// labelIndex finds the records with names, and the timed jobs that have arrived in the topic. Unlike a copyIndex, it reads the topic.
type labelIndex struct {
	bookmarks
	byName map[uint64]board.Position // the last record, by the hash of its reserved.JobName
	byID   map[int64]board.Position  // by the Offset of the id
}

// bookmarks holds the first queue offset in each queue that an index has not looked at.
type bookmarks map[*board.Queue]int64

// visitNew visits the unfinished records of a queue after its bookmark.
func (b bookmarks) visitNew(src state.Source, gq *board.Queue, visit func(board.Position, *commitlog.Record)) error {
	first, end := src.Bounds(gq.Topic, gq.ID)
	from := max(first, b[gq])
	read := func(at int64) error {
		b[gq] = at
		if at < from || at >= end || !gq.IsUnfinished(at) {
			return nil
		}
		r, err := state.Intact(src, gq.Topic, gq.ID, at)
		if r != nil {
			visit(board.Position{QueueKey: gq.QueueKey, Offset: at}, r)
		}
		return err
	}
	if mostAreFinished := gq.Next-from > int64(len(gq.Jobs)); mostAreFinished {
		for _, at := range slices.Sorted(maps.Keys(gq.Jobs)) {
			if at < from || at >= gq.Next {
				continue
			}
			if err := read(at); err != nil {
				return err
			}
		}
		from = gq.Next
	}
	for at := range state.Offsets(src, gq.Topic, gq.ID, from, end) {
		if err := read(at); err != nil {
			return err
		}
	}
	b[gq] = end
	return nil
}

// smallIndex is the number of finished records that an index may keep in any case.
const smallIndex = 1024

// isStale reports whether most of an index's entries are finished.
func (b bookmarks) isStale(entries int) bool {
	unfinished := 0
	for gq, next := range b {
		unfinished += len(gq.Jobs)
		if gq.IsRead() {
			unfinished += int(max(0, next-gq.Next))
		}
	}
	return entries > 2*unfinished+smallIndex
}

// dropStale frees the indexes that are mostly finished.
func (x *indexes) dropStale() {
	if x.ofCopies != nil && x.ofCopies.isStale(x.ofCopies.size) {
		x.ofCopies = nil
	}
	if x.ofLabels != nil && x.ofLabels.isStale(max(len(x.ofLabels.byName), len(x.ofLabels.byID))) {
		x.ofLabels = nil
	}
}

// CopiesOf returns the places of a job's unfinished copies. The caller holds mu.
func (g *Group) CopiesOf(id jobid.ID) (found []board.Position, _ error) {
	if err := g.indexCopies(); err != nil {
		return nil, err
	}
	for _, at := range g.ofCopies.places[id] {
		read, err := g.readUnfinished(at)
		if err != nil {
			return nil, err
		}
		if read != nil {
			found = append(found, at)
		}
	}
	return found, nil
}

// IsUnfinished is [board.Queue.IsUnfinished] without the messages that the group will pass over, because they are only kept for a
// job that it does not have. The caller holds mu.
func (g *Group) IsUnfinished(gq *board.Queue, at int64) bool {
	isUnread := gq.Jobs[at] == nil && gq.From == pops.FromTopic
	if isUnread && gq.Next >= gq.PendingBefore {
		first, _ := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
		return at >= first && gq.IsUnfinished(at)
	}
	return gq.IsUnfinished(at)
}

// readUnfinished reads a record of the group, or returns nil if that is finished or gone. The caller holds mu.
func (g *Group) readUnfinished(at board.Position) (*Stored, error) {
	gq := g.ByKey[at.QueueKey]
	if !g.IsUnfinished(gq, at.Offset) || at.Offset < g.removedIn(gq).floor {
		return nil, nil
	}
	read := new(Stored)
	switch err := g.ReadAt(at.QueueKey, at.Offset, read); {
	case reader.IsGone(err): // which includes the copy of another group
		return nil, nil
	case err != nil:
		return nil, err
	}
	return read, nil
}

func (g *Group) indexCopies() error {
	if g.ofCopies == nil {
		g.ofCopies = &copyIndex{bookmarks: bookmarks{}, places: map[jobid.ID][]board.Position{}}
	}
	x, src := g.ofCopies, new(g.Source())
	defer src.Release()
	add := func(at board.Position, r *commitlog.Record) {
		for id := range backlog.OriginalOf(r).IDs {
			x.places[id] = append(x.places[id], at)
		}
		x.size++
	}
	for _, gq := range g.Queues {
		if gq.From == pops.FromTopic {
			continue
		}
		if err := x.visitNew(src, gq, add); err != nil {
			return err
		}
	}
	return nil
}

// labels returns the group's labelIndex with all dispatched records. The caller holds mu.
func (g *Group) labels() (*labelIndex, error) {
	g.addNewQueues()
	if g.ofLabels == nil {
		g.ofLabels = &labelIndex{bookmarks{}, map[uint64]board.Position{}, map[int64]board.Position{}}
	}
	x, src := g.ofLabels, new(g.Source())
	defer src.Release()
	add := func(at board.Position, r *commitlog.Record) {
		if id := jobid.Stated(r); id.IsTimed() && at.From == pops.FromTopic {
			x.byID[id.Offset] = at
		}
		label := message.Lookup(r.Properties, reserved.JobName)
		if j := g.ByKey[at.QueueKey].Jobs[at.Offset]; len(label) > 0 && (j == nil || j.Condition != board.Replaced) {
			x.byName[maphash.Bytes(keySeed, label)] = at
		}
	}
	for _, gq := range g.Queues {
		if err := x.visitNew(src, gq, add); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// ArrivalOf returns the place of a timed job in the topic. It may report false if the job is finished there. The caller holds mu.
func (g *Group) ArrivalOf(id jobid.ID) (at board.Position, ok bool, _ error) {
	x, err := g.labels()
	if err != nil {
		return at, false, err
	}
	at, ok = x.byID[id.Offset]
	return at, ok, nil
}
