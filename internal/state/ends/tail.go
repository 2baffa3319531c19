package ends

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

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
	return t.WriteAnchor(q, log)
}

// WriteAnchor gives a queue without files the file of fillers that ends at t.End.
func (t Tail) WriteAnchor(q *consumequeue.Queue, log LogShape) error {
	if err := q.Resume(t.End - 1); err != nil {
		return err
	}
	if err := q.AppendAfterGap(t.End-1, t.Filler, t.Filler); err != nil {
		return err
	}
	return q.SetMin(log.Start)
}

// WriteFillers makes the files of each queue end as tailOf says. Before it removes a unit, it enters where the queue continues,
// and calls save to make the table durable. The queues must have all their units, and nobody may read them or put meanwhile.
func (t *Table) WriteFillers(queues *consumequeue.Table, log LogShape, tailOf func(*consumequeue.Queue) (Tail, error), save func() error) error {
	type edit struct {
		queue *consumequeue.Queue
		tail  Tail
	}
	var edits []edit
	for q := range queues.All() {
		if len(q.Segments()) == 0 {
			continue
		}
		tail, err := tailOf(q)
		if err != nil {
			return err
		}
		_, end := q.Bounds()
		if tail.From < max(end, tail.End) || tail.Empties(q) {
			edits = append(edits, edit{q, tail})
		}
		shortens := tail.End < end
		losesAllUnits := tail.Empties(q) && end > 0
		onlyFillersShowEnd := tail.From < tail.End && !names.OfStore(q.Topic()) // a copy or a later opening may drop them
		if shortens || losesAllUnits || onlyFillersShowEnd {
			t.Raise(q.Topic(), q.ID(), max(end, q.NextOffset()))
		}
	}
	if len(edits) == 0 {
		return nil
	}
	if err := save(); err != nil {
		return err
	}
	for _, e := range edits {
		if err := e.tail.Write(e.queue, log); err != nil {
			return err
		}
	}
	return queues.Sync(0)
}
