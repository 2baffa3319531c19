package recovery

import (
	"fmt"
	"path"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// restart tracks the last record of a span with queue offset 0. RocketMQ deletes the queues of a deleted topic but keeps
// its records, so a new topic of that name uses the same queue offsets again.
type restart struct {
	physical     int64 // of that record; 0 if there is none, or if it is the log's first record
	records      int64 // from that record on, or in the whole span
	latest       int64 // queue offset of the span's last record
	own, claimed bool  // the span has records of the queue itself, and claims
	inferred     bool  // the planner accepted the restart without a queue to confirm it
}

func (r *restart) add(at *derive.Placement, own bool) {
	if at.QueueOffset == 0 {
		r.physical, r.records = at.Unit.PhysicalOffset, 0
	}
	r.own, r.claimed = r.own || own, r.claimed || !own
	r.records++
	r.latest = at.QueueOffset
}

// merge adds the span of the next segment.
func (r *restart) merge(next restart) {
	if next.physical == 0 {
		next.physical, next.records = r.physical, r.records+next.records
	}
	next.own, next.claimed = r.own || next.own, r.claimed || next.claimed
	*r = next
}

// findRecreated finds the queues of recreated topics, and removes the records of the deleted topics from their spans.
// Only a seal covers a queue offset, so an existing queue must confirm the restart with its first unit.
func (p *queuePlanner) findRecreated() {
	p.d.recreated = make(map[names.Queue]int64)
	for k, sp := range p.w.queues {
		r := &sp.restart
		restarts := r.physical > sp.firstPhysical
		mayBeFalseClaim := r.own && r.claimed // that repeats an offset too
		if !restarts || mayBeFalseClaim {
			continue
		}
		unbroken := r.latest == r.records-1
		loneAfterCleanStop := r.records <= 1 && !p.Unclean // more likely a damaged queue offset
		confirmed := unbroken && !loneAfterCleanStop
		if first, ok := p.firstUnit(k); ok {
			confirmed = first == r.physical
		} else {
			r.inferred = confirmed
		}
		if !confirmed {
			continue
		}
		p.d.recreated[k] = r.physical
		sp.first, sp.firstPhysical, sp.missing = 0, r.physical, nil
		if unbroken {
			sp.last = r.latest
		}
	}
}

// firstUnit returns the physical offset in a queue's first unit, if the queue has one.
func (p *queuePlanner) firstUnit(k names.Queue) (physical int64, ok bool) {
	q := p.Queues.Lookup(k.Topic, k.ID)
	if q == nil {
		return 0, false
	}
	first, _ := q.Bounds()
	u, err := q.Get(first)
	if u.IsFiller() { // it may point to a later record
		u = consumequeue.Filler()
	}
	return u.PhysicalOffset, err == nil && u.Valid()
}

// warnOfRecreated warns about the restarts that only the log shows.
func (p *queuePlanner) warnOfRecreated() {
	if len(p.d.recreated) == 0 {
		return
	}
	for _, k := range p.w.sortedQueues() {
		if r := p.w.queues[k].restart; r.inferred {
			p.d.warn(Warning{Kind: kinds.OffsetTwice, File: path.Join(QueueDir, k.String()), Text: fmt.Sprintf(
				"queue offsets restart at 0 with the record at %d, as after a deleted topic; the queue omits the earlier records", r.physical)})
		}
	}
}

// ofDeletedTopic reports whether a record was stored before RocketMQ deleted its topic.
func (s *queueSink) ofDeletedTopic(p *derive.Placement) bool {
	return len(s.recreated) > 0 && p.Unit.PhysicalOffset < s.recreated[names.Queue{Topic: string(p.Topic), ID: p.QueueID}]
}
