package derive

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// Shape returns the shape of the log, as far as the deriver knows it.
func (d *Deriver) Shape() ends.LogShape {
	if d.Log == nil {
		return ends.LogShape{}
	}
	return d.Log()
}

// AppendUnit appends the unit of a message to a queue, after fillers for the queue offsets that it skips.
func (d *Deriver) AppendUnit(q *consumequeue.Queue, at int64, u consumequeue.Unit) error {
	first, end := q.Bounds()
	if at == end && end > first {
		return q.Append(at, u)
	}
	_, before, err := ends.LastMessage(q, end)
	if err != nil {
		return err
	}
	filler, _ := ends.FillerRun{Topic: q.Topic(), Before: before, After: u}.Filler(d.Shape())
	return q.AppendAfterGap(at, filler, u)
}

// TailOf returns how a queue should end whose units are those before end. Its offsets before next were given out.
func (d *Deriver) TailOf(q *consumequeue.Queue, end, next int64) (ends.Tail, error) {
	from, before, err := ends.LastMessage(q, end)
	return ends.FillerRun{Topic: q.Topic(), Before: before}.Tail(from, next, d.ReadTo[q.Topic()][q.ID()], d.Shape()), err
}

// KeepEnd extends a rebuilt queue towards the end that it had before, as far as [ends.KeptEnd] says.
func (d *Deriver) KeepEnd(q *consumequeue.Queue, former int64) error {
	_, end := q.Bounds()
	t, err := d.TailOf(q, end, former)
	if err != nil || t.End <= end {
		return err
	}
	if tooManyFillers := t.End-end > MaxFillerRun && len(q.Segments()) > 0; tooManyFillers {
		return nil
	}
	return t.Write(q, d.Shape())
}

// MendGaps turns the lost units from one queue offset to another into fillers, and renews the other fillers of their
// gaps. Nobody may read the queue meanwhile.
func (d *Deriver) MendGaps(q *consumequeue.Queue, from, to int64, lost func(at int64, u consumequeue.Unit) bool) error {
	_, end := q.Bounds()
	start, before, err := ends.LastMessage(q, from)
	for at := from; err == nil && at <= end && start <= to+1; at++ {
		var u consumequeue.Unit
		if at < end {
			if u, err = q.Get(at); err != nil || u.IsFiller() || lost(at, u) {
				continue
			}
		}
		filler, _ := ends.FillerRun{Topic: q.Topic(), Before: before, After: u}.Filler(d.Shape())
		for ; err == nil && start < at; start++ {
			if have, failed := q.Get(start); failed != nil || have != filler {
				err = q.Set(start, filler)
			}
		}
		start, before = at+1, u
	}
	return err
}
