package batches

import (
	"context"
	"errors"
	"math"

	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// CatchUp applies the dispatched trailers that the groups' offsets lack, in order. Dispatch calls it, so it repairs no
// record from a peer.
func (l *Service) CatchUp() error {
	q, progress := l.trailers(), l.store.Progress()
	if q == nil {
		return nil
	}
	for {
		next := progress.NextTrailer()
		first, end := q.Bounds()
		at := max(next, first)
		if at >= end {
			return nil
		}
		trailer, err := l.trailerAt(q, at, l.store.Reader().ReadUnit)
		if err != nil {
			return err
		}
		progress.ApplyTrailer(next, at+1, trailer.Offsets)
	}
}

// Resume is CatchUp after recovery. It includes the trailers that a full disk keeps out of their queue. If the log has lost
// trailers, it makes sure that new ones count.
func (l *Service) Resume() error {
	rd, progress := l.store.Reader(), l.store.Progress()
	end, err := l.applyUpTo(math.MaxInt64)
	if err != nil {
		return err
	}
	if next := progress.NextTrailer(); next > end {
		if start, _ := rd.Bounds(); end > 0 || start == 0 { // else retention may have taken them all
			l.opts.Logger.Error("the log has lost batches whose consumer offsets were saved; their groups may be ahead", "batches", next-end)
		}
		progress.ApplyTrailer(next, end, nil)
	}
	return nil
}

// applyUpTo is CatchUp that also reads the log ahead of dispatch, up to a physical offset. It returns the queue offset after
// the last trailer.
func (l *Service) applyUpTo(offset int64) (end int64, err error) {
	rd, progress := l.store.Reader(), l.store.Progress()
	trailers, err := l.trailersWithin(rd.Dispatched(), offset)
	if err := errors.Join(err, l.CatchUp()); err != nil { // the dispatched trailers count even if the rest is unreadable
		return 0, err
	}
	_, end = rd.QueueBounds(names.BatchTopic, batchlog.TrailerQueue)
	for _, n := range trailers {
		for next := progress.NextTrailer(); next <= n.number; next = progress.NextTrailer() {
			progress.ApplyTrailer(next, n.number+1, n.Offsets)
		}
		end = max(end, n.number+1)
	}
	return end, nil
}

// TrailerNumber returns the queue offset of the trailer of a stored draft that has one.
func (d *Draft) TrailerNumber() int64 { return d.last().QueueOffset }

// ShowOffsets gives the groups the offsets of a stored draft, even if its commit has failed or dispatch is stalled.
// Otherwise the caller would repeat its work. Earlier trailers go first, and usually they are applied already.
func (d *Draft) ShowOffsets(ctx context.Context, failed bool) {
	if !d.hasTrailer() {
		return
	}
	store, trailer := d.service.store, d.last()
	progress := store.Progress()
	shown := func() bool { return len(d.Offsets) == 0 || progress.NextTrailer() > trailer.QueueOffset }
	if !failed {
		_ = store.Reader().Unstage(trailer.PhysicalOffset) // after a failure the log refuses the next put
	}
	progress.ApplyTrailer(trailer.QueueOffset, trailer.QueueOffset+1, d.Offsets)
	if !failed && !shown() {
		_ = store.WaitReadable(ctx)
	}
	if shown() {
		return
	}
	_, _ = d.service.applyUpTo(d.End())
	next := progress.NextTrailer()
	if !shown() { // the log cannot be read that far
		progress.ApplyTrailer(next, next, d.Offsets)
	}
}

// trailersWithin reads the log between two physical offsets, or up to damage, and returns its trailers without their ids.
func (l *Service) trailersWithin(from, to int64) (trailers []storedTrailer, err error) {
	log := l.store.Reader().NewReader(from)
	defer log.Close()
	for log.Offset() < to {
		r, err := log.Next()
		if r != nil {
			err = log.Guard(func() error {
				if !batchlog.IsTrailer(r) {
					return nil
				}
				n, err := decode(r)
				n.IDs = nil
				trailers = append(trailers, n)
				return err
			})
		}
		if err = l.skipDamage(log.Offset(), err); r == nil || err != nil {
			return trailers, err
		}
	}
	return trailers, nil
}
