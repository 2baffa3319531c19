package mappedfile

import (
	"math"
	"slices"
	"sync/atomic"
)

// unpreparedPiece is how many bytes of a skipped stretch an append prepares at once. That costs a quarter of faulting them in
// one page at a time, and stays below 100 µs even if a virtual machine has to fetch the memory from its host.
const unpreparedPiece = 32 << 10

// unprepared lists, in order, the stretches that zeroSome has skipped and left to the appends. Guarded by background.mu.
type unprepared struct {
	list  []stretch
	first atomic.Int64 // see next
}

type stretch struct{ from, to int64 }

// next returns where the first stretch starts, or the highest offset if there is none. It needs no lock.
func (g *unprepared) next() int64 { return g.first.Load() }

// publish updates what next returns.
func (g *unprepared) publish() {
	at := int64(math.MaxInt64)
	if len(g.list) > 0 {
		at = g.list[0].from
	}
	g.first.Store(at)
}

func (g *unprepared) add(from, to int64) {
	if from < to {
		g.list = append(g.list, stretch{from, to})
		g.publish()
	}
}

// take removes everything before the end of want, and returns the last part of want that was unprepared.
func (g *unprepared) take(want stretch) (got stretch) {
	for len(g.list) > 0 && g.list[0].from < want.to {
		head := &g.list[0]
		got = stretch{max(head.from, want.from), min(head.to, want.to)}
		head.from = got.to
		if head.from == head.to {
			g.list = slices.Delete(g.list, 0, 1)
		}
	}
	g.publish()
	return got
}

// prepareSkipped prepares the pages for an append to [off, end) of s, if they were skipped. The caller holds Queue.mu.
func (g *background) prepareSkipped(s *segment, off, end int64) {
	if g == nil || end <= g.unprepared.next() {
		return
	}
	end += -(end - s.start) & (unpreparedPiece - 1)
	g.mu.Lock()
	got := g.unprepared.take(stretch{off, min(end, s.end())})
	g.mu.Unlock()
	if got.from < got.to {
		_ = g.makePages(s, got.from-s.start, got.to-got.from) // a failure only costs speed
	}
}
