package reader

import (
	"cmp"
	"errors"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file joins the kept files to the log and the queues. A queue's own methods know only the log. The methods here see the
// kept messages before it too, and show each gap between them as a filler.
//
// Retention lists a record before it deletes the segment. So each method asks the log first, and the list afterwards.
// In the other order, a pass between the two steps would make a live message look deleted.

// Kept returns the kept files.
func (rd *Reader) Kept() *kept.Shelf { return rd.kept }

// NameOf returns the name of a queue.
func NameOf(q *consumequeue.Queue) names.Queue { return names.Queue{Topic: q.Topic(), ID: q.ID()} }

// KeptOf returns what is kept of a queue, which may be nil.
func (rd *Reader) KeptOf(q *consumequeue.Queue) (_ kept.Queue, ok bool) {
	list := rd.kept.List()
	if q == nil || list.IsEmpty() {
		return kept.Queue{}, false
	}
	k, ok := list.Queues[NameOf(q)]
	return k, ok
}

// Oldest returns a physical offset before which no record exists.
func (rd *Reader) Oldest() int64 {
	start, _ := rd.log.Bounds()
	if list := rd.kept.List(); !list.IsEmpty() {
		return min(start, list.Files[0].From)
	}
	return start
}

// Has reports whether retention has left the message at a queue offset, whose physical offset is known.
func (rd *Reader) Has(q *consumequeue.Queue, at, physical int64) bool {
	if start, _ := rd.log.Bounds(); physical >= start {
		return true
	}
	k, _ := rd.KeptOf(q)
	return k.Has(at)
}

// BoundsOf returns the queue offsets of the first message that the store has of a queue, and after the last. Consumers may not see
// the first ones; see [kept.Queue].First. The queue may be nil.
func (rd *Reader) BoundsOf(q *consumequeue.Queue) (first, end int64) {
	if q == nil {
		return 0, 0
	}
	first, end = q.Bounds()
	if k, ok := rd.KeptOf(q); ok {
		first, end = min(first, k.Runs[0].From), max(end, rd.FirstInLog(q))
	}
	return first, end
}

// FirstInLog returns the queue offset from which a queue's own units count. A damaged one may have misled the search for its minimum.
func (rd *Reader) FirstInLog(q *consumequeue.Queue) int64 {
	first, _ := q.Bounds()
	list := rd.kept.List()
	if start, _ := rd.log.Bounds(); list.IsEmpty() || list.Boundary > start {
		return first
	}
	return max(first, list.Queues[NameOf(q)].End())
}

// SkipGap returns the first queue offset from at on that does not lie between two kept messages, or between those and the log.
// A loop over a queue calls it, because a gap may be billions of offsets long. The queue may be nil.
func (rd *Reader) SkipGap(q *consumequeue.Queue, at int64) int64 {
	if q == nil {
		return at
	}
	first := rd.FirstInLog(q)
	if at >= first {
		return at
	}
	k, isKept := rd.KeptOf(q)
	if run, ok := k.From(at); ok {
		return min(run.From, first)
	} else if isKept {
		return first
	}
	return at
}

// Unit is [consumequeue.Queue.Get] with the kept messages.
func (rd *Reader) Unit(q *consumequeue.Queue, at int64) (consumequeue.Unit, error) {
	u, err := q.Get(at)
	k, ok := rd.KeptOf(q)
	if !ok || at < k.Runs[0].From {
		return u, err
	}
	if at >= rd.FirstInLog(q) {
		return u, err
	}
	return rd.kept.Unit(NameOf(q), at)
}

// NextUnit is [consumequeue.Queue.Next] with the kept messages.
func (rd *Reader) NextUnit(q *consumequeue.Queue, from, to int64) (int64, consumequeue.Unit, error) {
	at, u, err := q.Next(from, to)
	k, _ := rd.KeptOf(q)
	if run, ok := k.From(from); ok && run.From < min(at, to) {
		u, err = rd.kept.Unit(NameOf(q), run.From)
		at = run.From
	}
	return at, u, err
}

// MinFor is [consumequeue.Queue.MinFor] with the kept messages.
func (rd *Reader) MinFor(q *consumequeue.Queue, physical int64) (int64, error) {
	at, err := q.MinFor(physical)
	if _, ok := rd.KeptOf(q); err != nil || !ok {
		return at, err
	}
	if start, _ := rd.log.Bounds(); physical >= start { // the queue may have lost its files
		return max(at, rd.FirstInLog(q)), nil
	}
	found, err := rd.kept.Seek(NameOf(q), physical)
	return min(at, found), err
}

var chunks = sync.Pool{New: func() any { return new(kept.Chunk) }}

// readCopy is [commitlog.Log.ReadCopy] with the kept records.
func (rd *Reader) readCopy(offset int64) (commitlog.Record, mappedfile.View, error) {
	r, v, err := rd.log.ReadCopy(offset)
	if !rd.mayBeKept(offset, err) {
		return r, v, err
	}
	return copyKept(err, func(c *kept.Chunk) error { return rd.kept.Find(offset, c) })
}

// readCopyOf is readCopy for a message whose queue is known. That spares the search.
func (rd *Reader) readCopyOf(q *consumequeue.Queue, at, offset int64) (commitlog.Record, mappedfile.View, error) {
	r, v, err := rd.log.ReadCopy(offset)
	if !rd.mayBeKept(offset, err) {
		return r, v, err
	}
	return copyKept(err, func(c *kept.Chunk) error { return rd.kept.Read(NameOf(q), kept.Span{From: at, To: at + 1}, 1, c) })
}

// mayBeKept follows a read of the log.
func (rd *Reader) mayBeKept(offset int64, err error) bool {
	if err == nil {
		return false
	}
	start, _ := rd.log.Bounds()
	return offset < start && !rd.kept.List().IsEmpty() && errors.Is(err, mappedfile.ErrOutOfRange)
}

// copyKept returns the record that find puts into a chunk, or else the error gone.
func copyKept(gone error, find func(*kept.Chunk) error) (r commitlog.Record, v mappedfile.View, _ error) {
	c := chunks.Get().(*kept.Chunk)
	defer chunks.Put(c)
	if err := find(c); err != nil {
		return r, v, err
	} else if len(c.Rows) == 0 {
		return r, v, gone
	}
	raw, err := c.Record(0)
	if err != nil {
		return r, v, err
	}
	v = mappedfile.CopyOf(raw)
	if r, err = commitlog.Decode(v.Bytes()); err != nil {
		v.Release()
		return r, mappedfile.View{}, err
	}
	return r, v, nil
}

// Peek is [commitlog.Log.Peek] with the kept records.
func (rd *Reader) Peek(offset int64) (commitlog.Header, error) {
	h, err := rd.log.Peek(offset)
	if !rd.mayBeKept(offset, err) {
		return h, err
	}
	r, v, err := rd.readCopy(offset)
	v.Release()
	return commitlog.Header{
		Size: r.Size, QueueID: r.QueueID, QueueOffset: r.QueueOffset, SysFlag: r.SysFlag,
		StoreTimestamp: r.StoreTimestamp, PreparedTransactionOffset: r.PreparedTransactionOffset,
	}, err
}

// IndexKeys returns what the index gets of a record.
func (rd *Reader) IndexKeys(r *commitlog.Record) index.Keys { return derive.IndexKeys(rd.deriver, r) }

// UnitOf returns the unit that a record has in its own queue.
func (rd *Reader) UnitOf(r *commitlog.Record) (u consumequeue.Unit) {
	_ = rd.deriver.Units(r, func(p derive.Placement) error { // it fails only if this function does
		u = cmp.Or(u, p.Unit)
		return nil
	})
	return u
}
