package recovery

import (
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
)

// trackSkipped reports queue offsets that are neither in the log nor in their queue. They count as lost if
// damage was skipped. Otherwise an earlier repair has reported them, or they never had a message.
func (d *Decision) trackSkipped(l Lost) {
	known := func(k Lost) bool {
		return k.Topic == l.Topic && k.QueueID == l.QueueID && k.From <= l.To && l.From <= k.To
	}
	if len(d.damaged) > 0 && !slices.ContainsFunc(d.Lost, known) {
		d.Lost = append(d.Lost, l)
	}
}

// trackChanged records a unit that is replaced or lost. Fillers next to it may point to what it pointed to.
func (r *runner) trackChanged(q *consumequeue.Queue, at int64) {
	span, ok := r.changed[q]
	if !ok {
		span = [2]int64{at, at}
	}
	r.changed[q] = [2]int64{min(span[0], at), max(span[1], at)}
}

// fillGaps turns two kinds of units into fillers: those of skipped records, and those that planDanglingUnits found and the replay
// has not repaired. It also renews the fillers next to changed units, and adds those that end a rebuilt queue.
//
// These units are replaced in place. A rebuild would cut the good units after them, and those hold facts that the log lacks: the
// delivery time of a delayed message, and the place of a record whose queue offset is damaged. A crash after the cut would lose both.
func (r *runner) fillGaps() error {
	dangling := make(map[*consumequeue.Queue][]int64)
	for _, pl := range r.d.queues {
		if n := len(pl.dangling); n > 0 {
			dangling[pl.queue] = pl.dangling
			r.trackChanged(pl.queue, pl.dangling[0])
			r.trackChanged(pl.queue, pl.dangling[n-1])
		}
	}
	for _, l := range r.d.Lost {
		if q := r.Queues.Lookup(l.Topic, l.QueueID); q != nil && len(r.d.damaged) > 0 {
			r.trackChanged(q, l.From)
			r.trackChanged(q, l.To)
		}
	}
	for q := range r.Queues.All() {
		span, ok := r.changed[q]
		if _, end := q.Bounds(); !ok || span[0] >= end {
			continue
		}
		err := r.rules().MendGaps(q, span[0], span[1], func(at int64, u consumequeue.Unit) bool {
			if skipped := u.Valid() && r.d.inDamage(u.PhysicalOffset); skipped {
				return true
			}
			if _, planned := slices.BinarySearch(dangling[q], at); !planned {
				return false
			}
			return r.isDangling(u) || r.isUnmarkedFiller(q, at, u)
		})
		if err != nil {
			return err
		}
	}
	return r.keepEnds()
}

// isUnmarkedFiller reports whether a unit is too short for a record, or repeats the unit of a record's own queue offset.
func (r *runner) isUnmarkedFiller(q *consumequeue.Queue, at int64, u consumequeue.Unit) bool {
	if u.Size < commitlog.MinRecordSize {
		return true
	}
	rec, err := r.Log.Peek(u.PhysicalOffset)
	if err != nil || rec.QueueOffset == at {
		return false
	}
	own, err := q.Get(rec.QueueOffset)
	return err == nil && !own.IsFiller() && own.PhysicalOffset == u.PhysicalOffset
}

func (d *Decision) inDamage(offset int64) bool {
	return slices.ContainsFunc(d.damaged, func(h damagedRange) bool { return h.from <= offset && offset < h.to })
}

// keepEnds ends the rebuilt queues with the fillers that RocketMQ needs, because it does not read the saved ends.
func (r *runner) keepEnds() error {
	for _, pl := range r.d.queues {
		if pl.formerEnd == 0 {
			continue
		}
		if err := r.rules().KeepEnd(pl.queue, pl.formerEnd); err != nil {
			return err
		}
	}
	return nil
}
