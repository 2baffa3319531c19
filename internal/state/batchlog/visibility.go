package batchlog

import (
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
)

// Visibility keeps readers from seeing a part of a batch. It stops dispatch at a head until the rest is in the log, and hides
// the batch's units until all of them are written. Readers never wait for it, so a stalled dispatch does not block them.
//
// Any goroutine may call Horizon, Hides, Bounds and BoundsAt. The other methods belong to dispatch.
type Visibility struct {
	// OnTrailer, if not nil, is called when trailers have entered their queue, before readers see their batches.
	OnTrailer func() error
	// OnPass, if not nil, is called before readers see the whole batches up to a physical offset.
	OnPass func(upTo int64) error

	log      *commitlog.Log
	horizon  atomic.Int64
	lastHead atomic.Int64 // physical offset of the last head that was admitted, or -1

	current    Span // the last batch among the passed records
	admitted   Span // the last batch among the admitted records
	awaited    Span // how far the search for the end of a batch has come
	hasTrailer bool // a trailer is among the admitted records
}

// NewVisibility returns the visibility for a dispatch that starts at a physical offset.
func NewVisibility(log *commitlog.Log, offset int64) *Visibility {
	v := &Visibility{log: log}
	v.lastHead.Store(-1)
	v.horizon.Store(offset)
	return v
}

// HideUpTo hides the units before a physical offset until dispatch passes them. A replay that was postponed finds some
// units of a batch in their queues already.
func (v *Visibility) HideUpTo(offset int64) { v.lastHead.Store(offset - 1) }

// Cut forgets the records from a physical offset on.
func (v *Visibility) Cut(offset int64) {
	v.awaited = Span{}
	if v.current.End > offset {
		v.current = Span{}
	}
	v.lastHead.Store(min(offset-1, v.lastHead.Load()))
	v.horizon.Store(min(offset, v.horizon.Load()))
}

// Admit returns how many of the next records may be dispatched. A batch must end by the physical offset limit.
func (v *Visibility) Admit(records []commitlog.Record, limit int64) (int, error) {
	v.admitted, v.hasTrailer = v.current, false
	for i := range records {
		r := &records[i]
		if !IsHead(r) {
			v.hasTrailer = v.hasTrailer || IsTrailer(r)
			continue
		}
		span, err := v.measure(r)
		if err != nil || span.State == Unfinished || span.End > limit {
			return i, err
		}
		v.admitted = span
		v.lastHead.Store(max(span.Start, v.lastHead.Load()))
	}
	return len(records), nil
}

// measure finds the end of the batch that begins with a head. It need not read a batch whose room the log has filled.
func (v *Visibility) measure(head *commitlog.Record) (Span, error) {
	span, _ := Begin(head)
	size := v.log.SegmentSize()
	if _, end := v.log.Bounds(); span.End+span.Missing <= min(end, span.Start-span.Start%size+size-commitlog.BlankSize) {
		return Span{State: Whole, Start: span.Start, End: span.End + span.Missing}, nil
	}
	if v.awaited.State == None || v.awaited.Start != span.Start {
		v.awaited = span
	}
	err := v.awaited.Follow(v.log)
	return v.awaited, err
}

// Pass shows readers the admitted records, which end at a physical offset, except the beginning of a batch.
func (v *Visibility) Pass(offset int64) error {
	if v.hasTrailer && v.OnTrailer != nil {
		if err := v.OnTrailer(); err != nil {
			return err
		}
	}
	before := v.current
	v.current = v.admitted
	if v.OnPass != nil {
		if err := v.OnPass(v.Settled(offset)); err != nil {
			v.current = before
			return err
		}
	}
	v.horizon.Store(max(v.Settled(offset), v.horizon.Load()))
	return nil
}

// Settled returns the physical offset that dispatch has reached, or the start of the batch if that is inside one.
func (v *Visibility) Settled(offset int64) int64 {
	if offset < v.current.End {
		return min(offset, v.current.Start)
	}
	return offset
}

// Horizon returns a physical offset before which all batches are dispatched whole.
func (v *Visibility) Horizon() int64 { return v.horizon.Load() }

// Hides reports whether a reader who began at a horizon must leave out the record at a physical offset.
func (v *Visibility) Hides(horizon, offset int64) bool {
	return offset >= horizon && v.lastHead.Load() >= horizon
}

// Bounds returns the bounds of a queue as readers may see them. The queue may be nil.
func (v *Visibility) Bounds(q *consumequeue.Queue) (first, end int64) {
	if q == nil {
		return 0, 0
	}
	horizon := v.Horizon()
	first, end = q.Bounds()
	if v.lastHead.Load() < horizon {
		return first, end
	}
	return v.BoundsAt(q, v.Horizon()) // the old horizon could hide a plain message that a reader has seen
}

// BoundsAt is Bounds for a reader who compares several queues at one horizon.
func (v *Visibility) BoundsAt(q *consumequeue.Queue, horizon int64) (first, end int64) {
	first, end = q.Bounds()
	if v.lastHead.Load() < horizon || q.MaxPhysical() <= horizon {
		return first, end
	}
	if hidden, err := q.MinFor(horizon); err == nil { // else the read reports the error
		end = max(first, min(end, hidden))
	}
	return first, end
}
