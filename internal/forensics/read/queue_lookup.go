package read

import (
	"context"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// QueueEnd returns the next offset of a consume queue or batch queue, or 0 if the queue has no units.
func (d *Dir) QueueEnd(ctx context.Context, topic string, queueID int32) (int64, error) {
	_, end, err := d.MessageBounds(ctx, topic, queueID)
	return end, err
}

// QueueBounds returns the offsets [first, end) of the messages in a consume queue. It reads only the outer segments.
func (d *Dir) QueueBounds(topic string, queueID int32) (first, end int64, err error) {
	_, first, end, err = d.OpenQueue(topic, queueID)
	return first, end, err
}

// OpenQueue is QueueBounds that also returns a reader of the units. Close it after reading.
func (d *Dir) OpenQueue(topic string, queueID int32) (units unitfile.Reader, first, end int64, err error) {
	segs, err := d.QueueSegments(derive.QueueDir, topic, queueID)
	if err == nil {
		first, end, err = unitfile.Bounds(d.Tree, segs)
	}
	return d.UnitReader(segs), first, end, err
}

// UnitReader returns a reader for the segments of a queue, an extension or the state table. Close it after reading.
func (d *Dir) UnitReader(segs []derive.Segment) unitfile.Reader {
	return unitfile.Reader{Tree: d.Tree, Segments: segs}
}

// UnitAt returns the unit at a queue offset, or false if neither a kept file nor a segment has it. A zero unit was never written.
func (d *Dir) UnitAt(topic string, queueID int32, queueOffset int64) (QueueUnit, bool, error) {
	if u, ok, err := d.keptUnit(names.Queue{Topic: topic, ID: queueID}, queueOffset); ok || err != nil {
		return u, ok, err
	}
	u := QueueUnit{Topic: topic, QueueID: queueID, Index: queueOffset}
	segs, err := d.QueueSegments(derive.QueueDir, topic, queueID)
	if err != nil {
		return u, false, err
	}
	units := unitfile.Reader{Tree: d.Tree, Segments: segs, Window: consumequeue.UnitSize}
	defer units.Close()
	var ok bool
	if u.Unit, ok, err = units.Unit(queueOffset); ok {
		u.File, u.Offset = storefs.PlaceIn(segs, unitfile.Pos(queueOffset))
	}
	return u, ok, err
}

// batchPlace is what a batch queue knows about one queue offset.
type batchPlace struct {
	first, end int64      // the bounds of the queue; equal if it has no units
	unit       *QueueUnit // covers the offset, or is nil
}

// batchPlaceOf reads a batch queue and looks for a queue offset.
func (d *Dir) batchPlaceOf(ctx context.Context, topic string, queueID int32, queueOffset int64) (p batchPlace, err error) {
	d.BatchQueues(ctx, QueueFilter{Topic: topic, Queue: &queueID}, finding.Ignore, func(u QueueUnit, failed error) bool {
		if err = failed; err != nil {
			return false
		}
		from, to := u.Offsets()
		if p.first == p.end {
			p.first = from
		}
		p.end = max(p.end, to)
		if from <= queueOffset && queueOffset < to {
			p.unit = new(u)
		}
		return true
	})
	return p, err
}

// UnitCovering is [Dir.UnitAt] for both kinds of queue.
func (d *Dir) UnitCovering(ctx context.Context, topic string, queueID int32, queueOffset int64) (QueueUnit, bool, error) {
	u, ok, err := d.UnitAt(topic, queueID, queueOffset)
	if ok || err != nil {
		return u, ok, err
	}
	p, err := d.batchPlaceOf(ctx, topic, queueID, queueOffset)
	if p.unit != nil {
		return *p.unit, true, err
	}
	return u, false, err
}

// MessageBounds is [Dir.QueueBounds] for both kinds of queue, and with the kept messages.
func (d *Dir) MessageBounds(ctx context.Context, topic string, queueID int32) (first, end int64, err error) {
	first, end, err = d.QueueBounds(topic, queueID)
	if k := d.KeptOf(topic, queueID); len(k.Runs) > 0 {
		if first == end || k.Runs[0].From < first {
			first = k.Runs[0].From
		}
		end = max(end, k.End())
	}
	if end > 0 || err != nil {
		return first, end, err
	}
	p, err := d.batchPlaceOf(ctx, topic, queueID, -1)
	return p.first, p.end, err
}
