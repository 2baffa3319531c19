package ends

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

// LastMessage returns the last unit before end that is not a filler, and the queue offset after it. If there is none, the
// unit is zero, and the offset is that of the first filler.
func LastMessage(q *consumequeue.Queue, end int64) (int64, consumequeue.Unit, error) {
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
