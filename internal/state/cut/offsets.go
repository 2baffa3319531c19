package cut

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

var trailerQueue = names.Queue{Topic: names.BatchTopic, ID: batchlog.TrailerQueue}

// trailer holds the offsets of a batch.
type trailer struct {
	number  int64 // its queue offset
	offsets []batchlog.Offset
}

func (p *Plan) planOffsets(context.Context) error {
	expired := map[string]bool{}
	kept, _ := compacted.Topics(p.Log.FS) // their messages do not expire; without the table, the plan only warns of more
	saved, _ := ends.Load(p.Log.FS)
	for _, t := range p.trailers {
		for _, o := range t.offsets {
			q := names.Queue{Topic: o.Topic, ID: o.QueueID}
			if slices.Contains(kept, o.Topic) {
				continue
			}
			if p.Log.Start() > 0 && o.Offset > max(0, o.Before) && !names.ReadByStore(o.Topic) && p.hasExpired(q, o.Offset, saved) {
				expired["group "+o.Group+" in "+q.String()] = true
			}
		}
	}
	for _, reader := range slices.Sorted(maps.Keys(expired)) {
		p.gonef("the work of %s, whose input has expired", reader)
	}
	if p.unreadable == 0 {
		return nil
	}
	return p.planUnreadableTrailers()
}

// hasExpired reports whether the messages of a queue before an offset have expired. If the log has none of the queue, the rule for
// a group past the end decides whether it ever had them.
func (p *Plan) hasExpired(q names.Queue, offset int64, saved *ends.Table) bool {
	oldest := p.Queues.Oldest(q)
	_, end := p.Queues.Bounds(q.Topic, q.ID)
	inLog := oldest < end || p.Queues.FirstCut(q) != math.MaxInt64
	if inLog {
		return offset <= oldest
	}
	evidence := ends.NewEvidence(saved, ends.Losses{LogGone: p.Log.Start()})
	evidence.AddRead(q.Topic, q.ID, offset)
	return offset <= evidence.Next(q.Topic, q.ID, end, true)
}

// planUnreadableTrailers sets each group back to its last batch that stays, if the saved offsets have batches that nobody can read.
func (p *Plan) planUnreadableTrailers() error {
	saved := p.Tables.NextTrailer()
	if saved == 0 {
		return nil
	}
	last, end, err := p.lastKeptOffsets()
	lost := saved - min(end, saved)
	for _, t := range p.trailers {
		if t.number < saved {
			lost--
		}
	}
	if lost > 0 && err == nil {
		p.gonef("the offsets in unreadable batches (%d): each group goes back to its last batch that stays, and one without any may be ahead", lost)
		p.setBacks = slices.Concat(last, p.restarts(last))
		if p.Log.Start() > 0 && p.movedIDs == 0 {
			p.gonef("ids of batches whose first records have expired, if the unreadable batches held their copies")
		}
	}
	return err
}

// restarts returns the offset 0 for each group that a lost trailer is known to have moved, and that has no batch to go back to.
func (p *Plan) restarts(kept []batchlog.Offset) (all []batchlog.Offset) {
	hasBatch, readable := map[pops.GroupQueueKey]bool{}, map[pops.Place]int{}
	for _, o := range kept {
		hasBatch[pops.QueueKeyOf(o.Topic, o.Group, o.QueueID)] = o.Offset >= 0
	}
	for _, t := range p.trailers {
		for _, o := range t.offsets {
			readable[pops.Place{GroupQueueKey: pops.QueueKeyOf(o.Topic, o.Group, o.QueueID), Offset: o.Offset}]++
		}
	}
	for _, at := range p.pops.Passed() {
		readable[at]--
		if readable[at] < 0 && !hasBatch[at.GroupQueueKey] {
			all = append(all, batchlog.Offset{Topic: at.StoredTopic(), Group: at.Name, QueueID: at.ID})
		}
	}
	return all
}

// lastKeptOffsets returns the last offset of each group in the trailers that stay, and the number after the last readable one.
func (p *Plan) lastKeptOffsets() (last []batchlog.Offset, next int64, _ error) {
	first, stored := p.Queues.Bounds(trailerQueue.Topic, trailerQueue.ID)
	end, index := p.Queues.EndOf(trailerQueue), map[batchlog.Offset]int{}
	if p.Log.Start() > 0 { // the earlier ones may have expired
		next = end
	}
	for at := range state.Offsets(p.Queues, trailerQueue.Topic, trailerQueue.ID, first, min(end, stored)) {
		r, err := state.Intact(p.Queues, trailerQueue.Topic, trailerQueue.ID, at)
		if err != nil {
			return nil, 0, err
		}
		if r == nil || r.PhysicalOffset < p.Log.Start() { // later trailers than a kept one may have expired
			continue
		}
		next = at + 1
		t, _ := batchlog.DecodeTrailer(r.Body) // an invalid one has set nothing
		for _, o := range t.Offsets {
			key := batchlog.Offset{Topic: o.Topic, Group: o.Group, QueueID: o.QueueID}
			if _, seen := index[key]; !seen {
				index[key], last = len(last), append(last, o)
			}
			last[index[key]] = o
		}
	}
	return last, next, nil
}

// undoTrailers sets the groups back, so that they repeat the work whose results are cut.
func (p *Plan) undoTrailers() {
	saved := p.Tables.NextTrailer()
	for _, t := range slices.Backward(p.trailers) {
		for _, o := range t.offsets {
			if t.number < saved {
				p.Tables.UndoTrailer(o)
			}
		}
	}
	deleted := p.deletions() // their groups have lost their offsets
	for _, o := range p.setBacks {
		if o.Offset < 0 {
			continue
		}
		at, ok := p.Tables.Offset(o.Topic, o.Group, o.QueueID)
		isAhead, wentWithTopic := ok && at > o.Offset, !ok && deleted[o.Topic]
		if isAhead || wentWithTopic {
			p.Tables.SetOffset(o.Topic, o.Group, o.QueueID, o.Offset)
		}
	}
}
