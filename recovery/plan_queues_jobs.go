package recovery

import (
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// skipMayLoseJobs reports whether the skipped damage may have held a record about jobs. It has not, if the units of other topics
// account for all its bytes. It follows findLost.
func (p *queuePlanner) skipMayLoseJobs() bool {
	if len(p.d.damaged) == 0 {
		return false
	}
	harmless := map[int64]int64{} // the ends of those other records, by physical offset
	for _, l := range p.d.Lost {
		if pops.MayHoldJobs(l.Topic) {
			return true
		}
		q := p.Queues.Lookup(l.Topic, l.QueueID)
		if q == nil || names.IsLight(l.Topic) { // the record of a light queue belongs to another topic
			continue
		}
		for at := l.From; at <= l.To; at++ {
			if u, err := q.Get(at); err == nil && u.Valid() && !u.IsFiller() && p.d.inDamage(u.PhysicalOffset) {
				harmless[u.PhysicalOffset] = u.End()
			}
		}
	}
	return slices.ContainsFunc(p.d.damaged, func(h damagedRange) bool {
		at := h.from
		for harmless[at] > at {
			at = harmless[at]
		}
		return at != h.to && !p.isBlank(at, h.to)
	})
}

// isBlank reports whether a sound blank fills the log between two physical offsets. One of another length may have been a record.
func (p *Parts) isBlank(from, to int64) bool {
	header := make([]byte, commitlog.BlankSize)
	if to%p.Log.SegmentSize() != 0 || p.Log.Queue().ReadAt(header, from) != nil {
		return false
	}
	return slices.Equal(header, commitlog.AppendBlank(nil, int(to-from)))
}
