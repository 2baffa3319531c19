package check

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// suspect is a range of queue offsets for which the log has no good record. Its messages may be destroyed although no unit says so.
type suspect struct {
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	From    int64  `json:"from"`
	To      int64  `json:"to"` // exclusive
	// The records would lie between these physical offsets.
	After  int64 `json:"after"`
	Before int64 `json:"before"`
	Whole  bool  `json:"whole,omitempty"` // those are the bounds of one record with a wrong CRC
}

func (t *tally) suspect(s suspect) {
	if len(t.suspects) < finding.MaxKept {
		t.suspects = append(t.suspects, s)
	}
}

func (q *checkedQueue) name() names.Queue { return names.Queue{Topic: q.Topic, ID: q.QueueID} }

// suspectDamaged remembers the place of a record with a wrong CRC.
func (c *queueChecker) suspectDamaged(r *read.LogRecord) {
	if r.SysFlag.Queued() && derive.InRange(r.QueueOffset) && consumequeue.CheckName(string(r.Topic), r.QueueID) == nil {
		c.loss.suspect(suspect{string(r.Topic), r.QueueID, r.QueueOffset, r.QueueOffset + 1, r.PhysicalOffset, r.PhysicalOffset + int64(r.Size), true})
	}
}

// suspectJump remembers the queue offsets that the record of p passes over. The previous record of its queue ends at the physical
// offset recordEnd, and is followed by the queue offset next. Both are 0 if there is none.
func (c *queueChecker) suspectJump(p derive.Placement, next, recordEnd int64) {
	mayHaveExpired := recordEnd == 0 && c.log.stats.LogStart > 0
	if p.QueueOffset <= next || len(c.log.damaged) == 0 || mayHaveExpired {
		return
	}
	if derive.FillerRunFits(p.QueueOffset-next, recordEnd, p.Unit.PhysicalOffset) {
		c.loss.suspect(suspect{string(p.Topic), p.QueueID, next, p.QueueOffset, recordEnd, p.Unit.PhysicalOffset, false})
	}
}

func (c *queueChecker) countNotQueued(q *checkedQueue, offset int64) {
	c.loss.of(q.name()).notQueued.add(offset)
}

// countAbsent counts the record of p, whose queue has no files. Earlier describes the records before it, and may be nil.
func (c *queueChecker) countAbsent(p derive.Placement, earlier *absence) {
	if !derive.InRange(p.QueueOffset) {
		return
	}
	c.loss.of(names.Queue{Topic: string(p.Topic), ID: p.QueueID}).lagging.add(p.QueueOffset)
	if earlier == nil {
		c.suspectJump(p, 0, 0)
	} else {
		c.suspectJump(p, earlier.To, earlier.Last+1)
	}
}

// countDestroyed counts the messages of a unit whose record is gone.
func (c *queueChecker) countDestroyed(q names.Queue, from, to int64, u consumequeue.Unit) {
	c.loss.of(q).destroyed.addRange(from, to)
	if !names.IsLight(q.Topic) { // the record has a unit in its own queue too
		c.log.coverage().add(u.PhysicalOffset, u.Size)
	}
}

// showsDestroyed reports whether a unit that points into the good part of the log is right, and its record has changed. No checksum covers
// a header. So damage can turn a record into a blank, or give it a place in a queue that does not lead to it.
func (c *queueChecker) showsDestroyed(u consumequeue.Unit) bool {
	r, _ := c.log.recordAt(u.PhysicalOffset) // reportStray returns the error
	if r == nil {
		return c.log.hasBlankAt(u.PhysicalOffset)
	}
	if r.Size != u.Size {
		return false
	}
	own, found, _ := c.dir.UnitAt(string(r.Topic), r.QueueID, r.QueueOffset) // there is none with an impossible name
	return !found || own.PhysicalOffset != u.PhysicalOffset
}

// hasFiller reports whether a suspect's queue has a filler at a queue offset. That message was given up earlier, or never existed.
func (c *queueChecker) hasFiller(s suspect, offset int64) bool {
	q := c.byTopic[s.Topic][s.QueueID]
	if q == nil || offset >= q.end {
		return false
	}
	u, found, _ := q.units.Unit(offset) // the scan has reported errors
	return found && u.IsFiller()
}

// countSuspects counts the suspects that lie in damage for which the units do not account.
func (c *queueChecker) countSuspects() {
	damage := c.log.coverage()
	for _, s := range c.loss.suspects {
		if unexplained, doubtful := damage.open(s.After, s.Before); unexplained+doubtful == 0 {
			continue
		}
		part := c.loss.of(names.Queue{Topic: s.Topic, ID: s.QueueID})
		for i := s.From; i < s.To; i++ {
			if c.hasFiller(s, i) {
				continue
			}
			isNew := part.addUnitless(i)
			if isNew && s.Whole {
				damage.add(s.After, int32(s.Before-s.After))
			}
		}
	}
}
