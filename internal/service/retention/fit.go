package retention

import (
	"cmp"
	"math/bits"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Sizes are the sizes of a store's files, as in the root package's Options. Zero leaves one open.
type Sizes struct {
	Segment, Queue, State, Redo int64
	IndexSlots, IndexEntries    int32
	NoIndex, StateTable, Sparse bool
}

// Fit fills in the open sizes for a value of MaxDisk. None gets larger than RocketMQ's default.
func (s Sizes) Fit(limit int64) Sizes {
	const (
		leastSegment = 64 << 10
		leastUnits   = 200
		defaultQueue = 6_000_000
		perKey       = index.EntrySize + 1 // with a quarter of a slot
	)
	part := func(share, unit, most int64) int64 { return min(max(limit/share/unit, leastUnits)*unit, most) }
	s.Segment = cmp.Or(s.Segment, min(int64(1)<<(bits.Len64(uint64(max(limit/16, leastSegment)))-1), derive.DefaultLogSize))
	s.Queue = cmp.Or(s.Queue, part(4096, consumequeue.UnitSize, defaultQueue))
	s.State = cmp.Or(s.State, part(128, txstate.RecordSize, txstate.DefaultSegmentSize))
	s.Redo = cmp.Or(s.Redo, part(128, redolog.UnitSize, redolog.DefaultSegmentSize))
	s.IndexEntries = cmp.Or(s.IndexEntries, int32(part(32, perKey, perKey*index.DefaultEntries)/perKey))
	s.IndexSlots = cmp.Or(s.IndexSlots, min(max(1, s.IndexEntries/4), index.DefaultSlots))
	return s
}

// FitVolume is Fit for a volume that is small, or smaller than the limit. A segment keeps room for the largest message, with its properties and copies.
func (s Sizes) FitVolume(volume, largestMessage int64) Sizes {
	const besideBody = 128 << 10
	s = s.Fit(volume)
	s.Segment = max(s.Segment, min(int64(1)<<bits.Len64(uint64(largestMessage+besideBody-1)), derive.DefaultLogSize))
	return s
}

// need returns the disk space that a busy store with one queue takes, even after deleting all that it can.
func (s Sizes) need() int64 {
	const smallFiles = 256 << 10
	n := 4*s.Segment + 2*s.Queue + reserve.SizeFor(s.Segment, s.Sparse) + smallFiles
	if !s.NoIndex {
		n += 2 * index.Shape{Slots: s.IndexSlots, Entries: s.IndexEntries}.Size()
	}
	if s.StateTable {
		n += 2 * (s.State + s.Redo)
	}
	return n
}

// SmallestLimit returns the smallest value of MaxDisk, from limit on, that the sizes can meet.
func (s Sizes) SmallestLimit(limit int64) int64 {
	for need := s.Fit(limit).need(); need > limit; need = s.Fit(limit).need() {
		limit = need
	}
	return limit
}
