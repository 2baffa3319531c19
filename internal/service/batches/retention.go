package batches

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ages"
)

// A restart, a copy and a new leader read the ids from the trailers. So retention keeps a trailer while its ids are within the window.
// Most trailers have only offsets, and only reading one tells. The service remembers what it has read, so each is read once.

// idTrailers describes the trailers between two queue offsets that have ids.
type idTrailers struct {
	from, to int64
	list     []idTrailer
}

type idTrailer struct {
	at, ids int64
	ends    int64 // ms at which its ids leave the window
}

// Name adds the trailers whose ids are within the window. Without a window in the options, that of their writer applies, so that a
// tool does not delete what the store's program still needs.
func (l *Service) Name(ctx context.Context, d service.Deletion, live *service.Live) error {
	q, now := l.trailers(), l.store.Now()
	if q == nil {
		return nil
	}
	first, end, err := l.youngBefore(q, d.Before, now)
	if err != nil {
		return err
	}
	known := l.named.Swap(nil)
	if known == nil || first < known.from || first > known.to {
		known = &idTrailers{from: first, to: first}
	}
	defer l.named.CompareAndSwap(nil, known)
	known.from, known.list = first, slices.DeleteFunc(known.list, func(t idTrailer) bool { return t.at < first })
	rd, clock := l.store.Reader(), ages.At(now)
	for known.to = rd.SkipGap(q, known.to); known.to < end; known.to = rd.SkipGap(q, known.to+1) {
		t, err := l.trailerAt(q, known.to, rd.RecordOf)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if len(t.IDs) > 0 {
			ends := rd.TimeOf(clock, t.physical, t.committed) + cmp.Or(l.asked, t.Window)
			known.list = append(known.list, idTrailer{known.to, int64(len(t.IDs)), ends})
		}
	}
	for _, t := range known.list {
		if now < t.ends {
			live.AddOne(q, t.at, service.Counts{IDs: t.ids})
		}
	}
	return nil
}

// youngBefore returns the queue offsets of the trailers before a physical offset that may be within the window.
func (l *Service) youngBefore(q *consumequeue.Queue, before, now int64) (first, end int64, err error) {
	rd := l.store.Reader()
	first, _ = rd.BoundsOf(q)
	if end, err = rd.MinFor(q, before); err != nil || first >= end {
		return first, first, err
	}
	window := l.asked
	k, _ := rd.KeptOf(q)
	for at := end - 1; at >= first && window == 0; at-- { // that of the last readable trailer
		if rd.SkipGap(q, at) != at {
			at = min(at, k.End()-1)
		}
		trailer, err := l.trailerAt(q, at, rd.RecordOf)
		if err != nil {
			return 0, 0, err
		}
		window = trailer.Window
	}
	young := ages.Younger(window, now)
	first, err = young.First(rd.Times(q, young.Clock), first, end)
	return first, end, err
}
