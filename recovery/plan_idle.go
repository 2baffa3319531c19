package recovery

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// countedAtCheckpoint reports whether the marker says how many units the queues had before the crash.
func (p *planner) countedAtCheckpoint() bool {
	return p.Unclean && p.checkpointed() > 0 && p.Hint.Units > 0
}

// lostDurableUnits reports whether the queues have fewer units than our last checkpoint has counted.
func (p *planner) lostDurableUnits() bool {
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
func (p *planner) unitsBefore(q *consumequeue.Queue, physical int64) int64 {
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
func (p *planner) idleDoubt(q *consumequeue.Queue, end int64) (from int64, ok bool) {
	if p.Derive.ReadTo[q.Topic()][q.ID()] > max(end, p.queueEnds().Next(q.Topic(), q.ID())) {
		return p.endOf(q, end), true
	}
	if p.countedAtCheckpoint() || isLight(q) { // only a walk finds the records of a light queue
		return 0, false
	}
	records := max(idleSearch, p.opts.VerifyBytes/512)
	from = max(0, p.d.Start-min(records, p.d.Start)*(p.w.bytes/max(1, p.w.records)+1))
	return max(p.endOf(q, end), from-from%p.Log.SegmentSize()), true
}
