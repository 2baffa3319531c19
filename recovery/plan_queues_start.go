package recovery

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// lowerStart goes back as far as the replay needs to complete every queue.
func (p *queuePlanner) lowerStart(ctx context.Context, need *neededStart) error {
	if err := p.confirmEdges(ctx, p.d.Start); err != nil {
		return err
	}
	for _, k := range p.w.sortedQueues() {
		sp := p.w.queues[k]
		if sp.first > 0 && sp.firstPhysical > p.d.LogStart && p.Queues.Lookup(k.Topic, k.ID) == nil {
			need.lower(p.d.LogStart, fmt.Sprintf("queue %v is missing", k))
		}
	}
	for q := range p.Queues.All() {
		if from, why := p.queueNeeds(q); why != "" {
			need.lower(from, why)
		}
	}
	if p.lostDurableUnits() {
		need.lower(p.d.LogStart, "the queues have fewer units than at our last checkpoint")
	}
	return nil
}

// queueNeeds returns the offset from which a replay completes the queue, and the reason, which is "" if nothing is
// needed. The replay compares every walked unit. Before the walk, the edges of files suffice to reveal missing or
// misplaced files.
func (p *queuePlanner) queueNeeds(q *consumequeue.Queue) (int64, string) {
	k := names.Queue{Topic: q.Topic(), ID: q.ID()}
	found, err := p.foundEnd(q)
	if err != nil {
		return p.d.LogStart, fmt.Sprintf("the end of queue %v cannot be read", k)
	}
	if gap, _ := p.gapBetweenFiles(q); gap >= 0 {
		return p.endOf(q, gap), fmt.Sprintf("files of queue %v are missing", k)
	}
	if p.foreignUnits(q, found) {
		return p.d.LogStart, fmt.Sprintf("queue %v has files that are not its own", k)
	}
	sp := p.w.queues[k]
	if sp == nil {
		return p.idleNeeds(q, found)
	}
	continues := found >= sp.first && p.confirmed[unitPlace{q, sp.first - 1}]
	if continues || sp.first == 0 || sp.firstPhysical <= p.d.LogStart || p.beginsAfterFillers(q, sp.first) {
		return 0, ""
	}
	if from, lacks := p.lacksUnits(q, min(found, sp.first), sp.first); lacks {
		return from, fmt.Sprintf("first record that queue %v may lack", k)
	}
	return 0, ""
}

// beginsAfterFillers reports whether the writer began the queue at a queue offset, as a slave does that joins late.
// Only fillers precede that unit.
func (p *queuePlanner) beginsAfterFillers(q *consumequeue.Queue, at int64) bool {
	if last, _, err := beforeFillers(q, at); err == nil || last == at-1 {
		return false
	}
	if first, err := q.MinFor(0); err != nil || first != at {
		return false
	}
	u, err := q.Peek(at)
	return err == nil && p.compareUnit(q, at, u) == unitRight
}

// idleNeeds is queueNeeds for a queue without walked records. It must end with a good unit, followed only by units
// past the end of the log.
func (p *queuePlanner) idleNeeds(q *consumequeue.Queue, found int64) (int64, string) {
	why := fmt.Sprintf("queue %v/%d does not end as the log says", q.Topic(), q.ID())
	end, err := p.goodEnd(q, found)
	first, _ := q.Bounds()
	onlyLeftovers := err == nil && found <= first && q.Untidy()
	if err != nil || onlyLeftovers || p.short[q.Dir()] {
		return p.d.LogStart, why
	}
	for at := end; at < found; at++ {
		if u, err := q.Peek(at); err != nil || !u.Valid() || u.PhysicalOffset < p.w.end {
			return p.endOf(q, end), why
		}
	}
	if q.EndsCleanlyAt(found) {
		return 0, ""
	}
	// Good units may follow an invalid one.
	if last, err := q.FindEnd(false); err == nil && last > found {
		if u, err := q.Peek(last - 1); err == nil && p.compareUnit(q, last-1, u) == unitRight {
			return p.endOf(q, end), why
		}
	}
	return 0, ""
}

// endOf returns where the record of the unit before end ends, or the start of the log if that is unknown.
func (p *queuePlanner) endOf(q *consumequeue.Queue, end int64) int64 {
	if u, err := q.Peek(end - 1); err == nil && p.compareUnit(q, end-1, u) == unitRight {
		return u.End()
	}
	return p.d.LogStart
}

// foundEnd returns where the units in the files of a queue end, and caches the result.
func (p *queuePlanner) foundEnd(q *consumequeue.Queue) (end int64, err error) {
	if end, ok := p.ends[q]; ok {
		return end, nil
	}
	_, end = q.Bounds()
	switch {
	case p.Unclean:
		end, err = q.FindEndAfter(p.durable)
	case !q.EndsCleanlyAt(end):
		end, err = q.FindEnd(false)
	}
	if err == nil {
		p.ends[q] = end
	}
	return end, err
}

// lacksUnits reports whether a queue that ends at found may lack units before offset, and from which physical offset on.
func (p *queuePlanner) lacksUnits(q *consumequeue.Queue, found, offset int64) (int64, bool) {
	if u, err := q.Peek(offset - 1); found == offset && err == nil && !u.IsFiller() && p.compareUnit(q, offset-1, u) != unitWrong {
		return 0, false
	}
	end, err := p.goodEnd(q, found)
	if err != nil {
		return p.d.LogStart, true
	}
	if u, err := q.Peek(end - 1); err == nil && !u.IsFiller() {
		return u.End(), true
	}
	return p.d.LogStart, true
}

// foreignUnits reports whether a queue file begins or ends with a wrong unit that points into the log.
func (p *queuePlanner) foreignUnits(q *consumequeue.Queue, found int64) bool {
	files := q.Segments()
	wrong := func(at int64) bool {
		u, err := q.Peek(at)
		return err == nil && at < found && u.PhysicalOffset < p.w.end && p.compareUnit(q, at, u) == unitWrong
	}
	for i := 1; i < len(files); i++ {
		border := files[i].Start / consumequeue.UnitSize
		if wrong(border) {
			return true
		}
		adjacent := files[i-1].Start+p.Queues.SegmentSize() == files[i].Start
		if adjacent && wrong(border-1) {
			return true
		}
	}
	return false
}

// countedAtCheckpoint reports whether the marker says how many units the queues had before the crash.
func (p *queuePlanner) countedAtCheckpoint() bool {
	return p.Unclean && p.checkpointed() > 0 && p.Hint.Units > 0
}

// lostDurableUnits reports whether the queues have fewer units than our last checkpoint has counted.
func (p *queuePlanner) lostDurableUnits() bool {
	if !p.countedAtCheckpoint() {
		return false
	}
	sum := int64(0)
	for q := range p.Queues.All() {
		if len(q.Segments()) == 0 {
			continue
		}
		at := p.unitsBefore(q, p.Hint.Dispatched)
		if first, end := q.Bounds(); first == end { // an idle queue, which got a file just before the crash
			at = max(at, p.queueEnds().Next(q.Topic(), q.ID()))
		}
		sum += at
	}
	for k, next := range p.queueEnds().All() {
		if q := p.Queues.Lookup(k.Topic, k.ID); q == nil || len(q.Segments()) == 0 {
			sum += next
		}
	}
	return sum < p.Hint.Units
}

// unitsBefore returns the queue offset at which a queue passes a physical offset.
func (p *queuePlanner) unitsBefore(q *consumequeue.Queue, physical int64) int64 {
	sp := p.w.queues[names.Queue{Topic: q.Topic(), ID: q.ID()}]
	_, end := q.Bounds()
	switch {
	case sp != nil && sp.firstPhysical >= physical:
		return sp.first
	case q.MaxPhysical() <= physical:
		return end
	}
	at, _ := q.MinFor(physical) // an unreadable queue counts as empty
	return at
}

// idleSearch is the least number of records before the walk among which opening searches for those of idle queues.
const idleSearch = 3 << 20

// idleDoubt returns the range of the log that may hold later records of a queue that has none in the walk. Zeroed units look
// like its end. Unless a group has read further, nothing points to that, so the range is limited.
func (p *queuePlanner) idleDoubt(q *consumequeue.Queue, end int64) (from int64, ok bool) {
	if p.Derive.ReadTo[q.Topic()][q.ID()] > max(end, p.queueEnds().Next(q.Topic(), q.ID())) {
		return p.endOf(q, end), true
	}
	if p.countedAtCheckpoint() || names.IsLight(q.Topic()) { // only a walk finds the records of a light queue
		return 0, false
	}
	records := max(idleSearch, p.opts.VerifyBytes/512)
	from = max(0, p.d.Start-min(records, p.d.Start)*(p.w.bytes/max(1, p.w.records)+1))
	return max(p.endOf(q, end), from-from%p.Log.SegmentSize()), true
}
