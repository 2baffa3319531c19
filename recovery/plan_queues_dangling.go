package recovery

import (
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

// planDanglingUnits finds the units in the middle of a queue whose records were overwritten.
func (p *queuePlanner) planDanglingUnits(pl *queuePlan, sp *span) error {
	q := pl.queue
	first, _ := q.Bounds()
	pl.dangling = p.danglingBefore(q, min(sp.first, pl.end))
	for _, run := range sp.missing {
		for at := max(run[0], first); at < min(run[1], pl.end); at++ {
			u, err := q.Get(at)
			if err != nil {
				return err
			}
			if p.lacksRecord(at, u) {
				pl.dangling = append(pl.dangling, at)
			}
		}
	}
	if len(pl.dangling) > 0 {
		p.d.warn(Warning{Kind: kinds.Hole, File: q.Dir(), Offset: pl.dangling[0] * consumequeue.UnitSize, Text: formatUnits(pl.dangling,
			"points to no record and the log has none with its queue offset; it becomes a filler",
			"point to no record and the log has none with their queue offsets; they become fillers")})
	}
	return nil
}

// danglingBefore returns the dangling units between a queue offset and the last message before it. An interrupted skip of a
// queue's first records leaves them, and so does a power cut that takes fillers.
func (p *queuePlanner) danglingBefore(q *consumequeue.Queue, end int64) []int64 {
	var dangling, doubtful []int64 // doubtful: from the first invalid unit back, because its record may precede the walk
	for !p.confirmed[unitPlace{q, end - 1}] {
		at, u, err := beforeFillers(q, end)
		danglesInWalk := u.Valid() && u.PhysicalOffset >= p.d.Start && p.lacksRecord(at, u)
		takenByCrash := !u.Valid() && p.Unclean
		mayBecomeFiller := danglesInWalk || takenByCrash
		if err != nil || !mayBecomeFiller {
			end = at + 1
			break
		}
		end = at
		if takenByCrash || doubtful != nil {
			doubtful = append(doubtful, at)
		} else {
			dangling = append(dangling, at)
		}
	}
	if doubtful != nil && p.d.Start <= p.endOf(q, end) {
		dangling = append(dangling, doubtful...)
	}
	slices.Reverse(dangling)
	return dangling
}

// lacksRecord reports whether the unit at a queue offset looks like that of a message, but has no record of its own.
func (p *queuePlanner) lacksRecord(at int64, u consumequeue.Unit) bool {
	return p.isDangling(u) || p.mayBeTornFiller(at, u)
}

// beforeFillers returns the last unit before end that is not a filler, and its queue offset. It fails if the files have none.
func beforeFillers(q *consumequeue.Queue, end int64) (int64, consumequeue.Unit, error) {
	at := end - 1
	u, err := q.Peek(at) // most queues have no filler there, and stay unmapped
	for err == nil && u.IsFiller() {
		at--
		u, err = q.Get(at)
	}
	return at, u, err
}

// mayBeTornFiller reports whether a power cut may have taken the tags code that marked a unit as a filler.
func (p *queuePlanner) mayBeTornFiller(at int64, u consumequeue.Unit) bool {
	const tagsCodeAt = 12
	codeBeginsSector := (at*consumequeue.UnitSize%p.Queues.SegmentSize()+tagsCodeAt)%derive.SectorSize == 0
	if !p.Unclean || u.TagsCode != 0 || u.IsFiller() || !codeBeginsSector {
		return false
	}
	r, err := p.Log.Peek(u.PhysicalOffset)
	pointsToNeighbour := err == nil && r.QueueOffset != at
	return u.Size < commitlog.MinRecordSize || pointsToNeighbour
}

// isDangling reports whether a unit points into the log but not at a message. A unit whose record claims another queue or
// offset stays, because only a seal covers those fields.
func (p *Parts) isDangling(u consumequeue.Unit) bool {
	if !u.Valid() {
		return true
	}
	if u.IsFiller() {
		return false
	}
	r, v, err := p.Log.ReadCopy(u.PhysicalOffset)
	if err == nil {
		defer v.Release()
		return derive.StandsForLoss(&r)
	}
	return errors.Is(err, commitlog.ErrMagic) || errors.Is(err, commitlog.ErrPlace)
}
