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

// NewVisibility returns a gate for a dispatch that starts at a physical offset.
func NewVisibility(log *commitlog.Log, offset int64) *Visibility {
	g := &Visibility{log: log}
	g.lastHead.Store(-1)
	g.horizon.Store(offset)
	return g
}

// HideUpTo hides the units before a physical offset until dispatch passes them. A replay that was postponed finds some
// units of a batch in their queues already.
func (g *Visibility) HideUpTo(offset int64) { g.lastHead.Store(offset - 1) }

// Cut forgets the records from a physical offset on.
func (g *Visibility) Cut(offset int64) {
	g.awaited = Span{}
	if g.current.End > offset {
		g.current = Span{}
	}
	g.lastHead.Store(min(offset-1, g.lastHead.Load()))
	g.horizon.Store(min(offset, g.horizon.Load()))
}

// Admit returns how many of the next records may be dispatched. A batch must end by the physical offset limit.
func (g *Visibility) Admit(records []commitlog.Record, limit int64) (int, error) {
	g.admitted, g.hasTrailer = g.current, false
	for i := range records {
		r := &records[i]
		if !IsHead(r) {
			g.hasTrailer = g.hasTrailer || IsTrailer(r)
			continue
		}
		span, err := g.measure(r)
		if err != nil || span.State == Unfinished || span.End > limit {
			return i, err
		}
		g.admitted = span
		g.lastHead.Store(max(span.Start, g.lastHead.Load()))
	}
	return len(records), nil
}

// measure finds the end of the batch that begins with a head. It need not read a batch whose room the log has filled.
func (g *Visibility) measure(head *commitlog.Record) (Span, error) {
	span, _ := Begin(head)
	size := g.log.SegmentSize()
	if _, end := g.log.Bounds(); span.End+span.Missing <= min(end, span.Start-span.Start%size+size-commitlog.BlankSize) {
		return Span{State: Whole, Start: span.Start, End: span.End + span.Missing}, nil
	}
	if g.awaited.State == None || g.awaited.Start != span.Start {
		g.awaited = span
	}
	err := g.awaited.Follow(g.log)
	return g.awaited, err
}

// Pass shows readers the admitted records, which end at a physical offset, except the beginning of a batch.
func (g *Visibility) Pass(offset int64) error {
	if g.hasTrailer && g.OnTrailer != nil {
		if err := g.OnTrailer(); err != nil {
			return err
		}
	}
	before := g.current
	g.current = g.admitted
	if g.OnPass != nil {
		if err := g.OnPass(g.Settled(offset)); err != nil {
			g.current = before
			return err
		}
	}
	g.horizon.Store(max(g.Settled(offset), g.horizon.Load()))
	return nil
}

// Settled returns the physical offset that dispatch has reached, or the start of the batch if that is inside one.
func (g *Visibility) Settled(offset int64) int64 {
	if offset < g.current.End {
		return min(offset, g.current.Start)
	}
	return offset
}

// Horizon returns a physical offset before which all batches are dispatched whole.
func (g *Visibility) Horizon() int64 { return g.horizon.Load() }

// Hides reports whether a reader who began at a horizon must leave out the record at a physical offset.
func (g *Visibility) Hides(horizon, offset int64) bool {
	return offset >= horizon && g.lastHead.Load() >= horizon
}

// Bounds returns the bounds of a queue as readers may see them. The queue may be nil.
func (g *Visibility) Bounds(q *consumequeue.Queue) (first, end int64) {
	if q == nil {
		return 0, 0
	}
	horizon := g.Horizon()
	first, end = q.Bounds()
	if g.lastHead.Load() < horizon {
		return first, end
	}
	return g.BoundsAt(q, g.Horizon()) // the old horizon could hide a plain message that a reader has seen
}

// BoundsAt is Bounds for a reader who compares several queues at one horizon.
func (g *Visibility) BoundsAt(q *consumequeue.Queue, horizon int64) (first, end int64) {
	first, end = q.Bounds()
	if g.lastHead.Load() < horizon || q.MaxPhysical() <= horizon {
		return first, end
	}
	if hidden, err := q.MinFor(horizon); err == nil { // else the read reports the error
		end = max(first, min(end, hidden))
	}
	return first, end
}
