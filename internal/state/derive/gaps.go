package derive

import (
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// LogShape is what the fillers of a gap depend on: the bounds of the commit log and the size of its segments, in bytes.
// With a SegmentSize of 0 the log counts as one segment.
type LogShape struct{ Start, End, SegmentSize int64 }

// segmentOf returns the start of the segment that holds a physical offset.
func (l LogShape) segmentOf(physical int64) int64 {
	if l.SegmentSize == 0 {
		return 0
	}
	return physical - physical%l.SegmentSize
}

// FillerRun is a run of queue offsets without a message. RocketMQ has no unit for that, and each of these rules limits what can
// stand there:
//
//   - After a unit that it cannot read, a pull passes over the units that point into the same segment.
//   - Retention and the search for a queue's minimum expect physical offsets that never fall.
//   - After a start, dispatch continues where the last unit of any queue ends.
//   - A client drops the rest of a pull after bytes that are not a record. The broker's own readers drop only those bytes.
//
// Our own readers skip every filler, so they cannot show whether one is right. A repair, an import or a conversion is therefore
// judged by what a consumer of real RocketMQ receives afterwards. They all take their fillers from [FillerRun.Filler]. Each way
// to make a gap is a case in internal/test/gapped, whose stores the interop tests give to the real broker.
type FillerRun struct {
	Topic string
	// Before and After are the units of the messages around the gap. The zero unit means that there is none.
	Before, After consumequeue.Unit
}

// deliversWhatItReads reports whether RocketMQ would deliver a message of the topic twice if two units pointed to it.
func deliversWhatItReads(topic string) bool {
	return topic == names.ScheduleTopic || topic == names.HalfTopic || topic == names.TimerTopic
}

// Filler returns the unit for every offset of the gap. It returns false if there is no harmless one. That happens only at
// the end of a queue, which must then be cut.
func (g FillerRun) Filler(log LogShape) (consumequeue.Unit, bool) {
	if !g.After.Valid() {
		return g.lastFiller(log)
	}
	segment := log.segmentOf(g.After.PhysicalOffset)
	own := names.ReadByStore(g.Topic) || deliversWhatItReads(g.Topic)
	beginsQueue := !g.Before.Valid() && segment > 0
	readsPlainFiller := own && log.Start <= 0 // it points to physical offset 0, which has not expired
	switch {
	case beginsQueue && !readsPlainFiller:
		return consumequeue.Filler(), true // as RocketMQ begins a queue
	case deliversWhatItReads(g.Topic):
		return consumequeue.FillerAt(g.After.PhysicalOffset, 1), true
	case g.Before.Valid() && g.Before.PhysicalOffset < segment && !own:
		return consumequeue.FillerAt(segment-1, 2), true // unreadable, and the rest of that segment has no message of the queue
	}
	return consumequeue.FillerAt(g.After.PhysicalOffset, g.After.Size), true
}

// lastFiller is Filler for the end of a queue. The unit ends where a record does.
func (g FillerRun) lastFiller(log LogShape) (consumequeue.Unit, bool) {
	switch {
	case g.Before.Valid() && deliversWhatItReads(g.Topic):
		return consumequeue.FillerAt(g.Before.End()-1, 1), true
	case g.Before.Valid():
		return consumequeue.FillerAt(g.Before.PhysicalOffset, g.Before.Size), true
	case log.Start > 0:
		return consumequeue.FillerAt(log.Start-1, 1), true
	case log.End > 0 && names.ReadByStore(g.Topic):
		return consumequeue.FillerAt(log.End-1, 1), true
	}
	return consumequeue.Filler(), false
}

// Harm returns what goes wrong in RocketMQ because of a filler in the gap, or "" if nothing does. It does not cover
// retention, whose effect depends on the filler's queue offset.
func (g FillerRun) Harm(u consumequeue.Unit, log LogShape) string {
	segment := log.segmentOf(u.PhysicalOffset)
	readable := u.End() <= log.End && log.segmentOf(u.End()-1) == segment
	same := func(v consumequeue.Unit) bool { return u.PhysicalOffset == v.PhysicalOffset && u.Size == v.Size }
	expired := u.PhysicalOffset < log.Start
	afterLiveHalf := g.Topic == names.HalfTopic && g.Before.Valid() && g.Before.PhysicalOffset >= log.Start
	readByBroker := names.ReadByStore(g.Topic) || deliversWhatItReads(g.Topic)
	droppedByReader := u.Size == 1 && readByBroker
	harmlessToRead := droppedByReader || same(g.Before) || same(g.After)
	switch {
	case !g.After.Valid() && u.End() > log.End:
		return "queues no new message"
	case expired && !afterLiveHalf:
		return ""
	case readable && harmlessToRead:
		return ""
	case readable:
		return "serves bytes that are not a message of this queue"
	case !g.After.Valid() || g.Topic == names.ScheduleTopic || g.Topic == names.TimerTopic: // these are not read by pulls
		return ""
	case log.segmentOf(g.After.PhysicalOffset) <= segment:
		return "passes over the messages that follow"
	case g.Topic == names.HalfTopic:
		return "may commit the next transaction twice"
	}
	return ""
}

// Shape returns the shape of the log, as far as the deriver knows it.
func (d *Deriver) Shape() LogShape {
	if d.Log == nil {
		return LogShape{}
	}
	return d.Log()
}

// AppendUnit appends the unit of a message to a queue, after fillers for the queue offsets that it skips.
func (d *Deriver) AppendUnit(q *consumequeue.Queue, at int64, u consumequeue.Unit) error {
	first, end := q.Bounds()
	if at == end && end > first {
		return q.Append(at, u)
	}
	_, before, err := lastMessage(q, end)
	if err != nil {
		return err
	}
	filler, _ := FillerRun{q.Topic(), before, u}.Filler(d.Shape())
	return q.AppendAfterGap(at, filler, u)
}

// lastMessage returns the last unit before end that is not a filler, and the queue offset after it. If there is none, the
// unit is zero, and the offset is that of the first filler.
func lastMessage(q *consumequeue.Queue, end int64) (int64, consumequeue.Unit, error) {
	for ; end > 0; end-- {
		u, err := q.Get(end - 1)
		if errors.Is(err, mappedfile.ErrOutOfRange) {
			break
		}
		if err != nil || !u.IsFiller() {
			return end, u, err
		}
	}
	return end, consumequeue.Unit{}, nil
}

// KeptEnd returns where a queue should end whose messages end at from, if the offsets up to end were given out. readTo is
// the highest offset of its groups. RocketMQ continues where the files end, and a group would miss a new message with
// an offset that it has read. The queues that the store itself reads keep all offsets, because other data refers to them.
func KeptEnd(topic string, from, end, readTo int64) int64 {
	if names.ReadByStore(topic) {
		return end
	}
	return max(from, min(end, readTo))
}

// Tail describes the gap at the end of a queue.
type Tail struct {
	From   int64 // queue offset after the last message
	End    int64 // where the queue should end; see [KeptEnd]
	Filler consumequeue.Unit
}

// TailOf returns how a queue should end whose units are those before end. Its offsets before next were given out.
func (d *Deriver) TailOf(q *consumequeue.Queue, end, next int64) (Tail, error) {
	from, before, err := lastMessage(q, end)
	return FillerRun{Topic: q.Topic(), Before: before}.Tail(from, next, d.ReadTo[q.Topic()][q.ID()], d.Shape()), err
}

// Tail returns how a queue should end with this gap, which begins at the queue offset from. next and readTo are as for [KeptEnd].
func (g FillerRun) Tail(from, next, readTo int64, log LogShape) Tail {
	filler, ok := g.Filler(log)
	if !ok {
		return Tail{From: from, End: from, Filler: filler}
	}
	end := KeptEnd(g.Topic, from, next, readTo)
	if end == from && from > 0 && !g.Before.Valid() { // only the fillers show RocketMQ where the queue continues
		end = max(from, next)
	}
	return Tail{From: from, End: end, Filler: filler}
}

// HasAnchor reports whether a queue that ends where its first file begins gets the file before it, full of fillers. RocketMQ then
// continues at End. Otherwise it begins again at 0.
//
// The file without units must go in both cases. RocketMQ takes its first zeros for a unit, and its next start drops all later units.
func (t Tail) HasAnchor() bool { return t.End > 0 && t.Filler != consumequeue.Filler() }

// Empties reports whether the tail leaves no unit in the files of a queue. The caller must then save where the queue continues.
func (t Tail) Empties(q *consumequeue.Queue) bool {
	files := q.Segments()
	return len(files) > 0 && files[0].Start == t.End*consumequeue.UnitSize
}

// Write makes the queue end as t says. Nobody may read the queue meanwhile.
func (t Tail) Write(q *consumequeue.Queue, log LogShape) error {
	_, end := q.Bounds()
	for at := t.From; at < min(end, t.End); at++ {
		u, err := q.Get(at)
		// A filler at the former end of the log may stay: it is harmless, and the log has grown since.
		mayStay := u.Size == 1 && t.Filler.Size == 1 && u.End() <= log.End
		if err == nil && u != t.Filler && !mayStay {
			err = q.Set(at, t.Filler)
		}
		if err != nil {
			return err
		}
	}
	switch {
	case t.Empties(q):
		return t.replaceFiles(q, log)
	case end > t.End:
		return q.TruncateAfter(t.End)
	case end < t.End:
		return q.AppendAfterGap(t.End-1, t.Filler, t.Filler)
	}
	return nil
}

// replaceFiles is Write for a queue that keeps no unit.
func (t Tail) replaceFiles(q *consumequeue.Queue, log LogShape) error {
	defer q.SetNext(q.NextOffset())
	err := q.TruncateAfter(t.End)
	if err == nil {
		err = q.Retire()
	}
	if err != nil || !t.HasAnchor() {
		return err
	}
	if err := q.Resume(t.End - 1); err != nil {
		return err
	}
	if err := q.AppendAfterGap(t.End-1, t.Filler, t.Filler); err != nil {
		return err
	}
	return q.SetMin(log.Start)
}

// KeepEnd extends a rebuilt queue towards the end that it had before, as far as [KeptEnd] says.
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
	start, before, err := lastMessage(q, from)
	for at := from; err == nil && at <= end && start <= to+1; at++ {
		var u consumequeue.Unit
		if at < end {
			if u, err = q.Get(at); err != nil || u.IsFiller() || lost(at, u) {
				continue
			}
		}
		filler, _ := FillerRun{q.Topic(), before, u}.Filler(d.Shape())
		for ; err == nil && start < at; start++ {
			if have, failed := q.Get(start); failed != nil || have != filler {
				err = q.Set(start, filler)
			}
		}
		start, before = at+1, u
	}
	return err
}
