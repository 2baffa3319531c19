package rocketstore

import (
	"fmt"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// fitSizes chooses the sizes that the options leave open, so that a new store fits into [Retention].MaxDisk.
func (s *opener) fitSizes() error {
	o := &s.opts
	if o.Retention.MaxDisk == 0 {
		return nil
	}
	given := s.withUses(retention.Sizes{
		Segment: o.SegmentSize, Queue: o.QueueSegmentSize, State: o.StateSegmentSize, Redo: o.RedoSegmentSize, IndexSlots: o.IndexSlots, IndexEntries: o.IndexEntries,
	})
	z := given.Fit(o.Retention.MaxDisk)
	o.SegmentSize, o.QueueSegmentSize, o.StateSegmentSize, o.RedoSegmentSize, o.IndexSlots, o.IndexEntries = z.Segment, z.Queue, z.State, z.Redo, z.IndexSlots, z.IndexEntries
	return s.checkLimit(given)
}

// compactionSegment is the default length of a compaction log's file.
const compactionSegment = 100 << 20

// checkFit refuses a [Retention].MaxDisk that the store's sizes cannot meet. It sizes the compaction logs, if nothing has yet.
func (s *opener) checkFit() error {
	z := &s.shape
	if s.opts.Retention.MaxDisk == 0 {
		return nil
	}
	if z.compaction == (compactlog.Sizes{}) && z.segment < compactionSegment {
		z.compaction, _ = compactlog.SizesFor(z.segment, z.segment/64) // sizes that it refuses stay open
	}
	return s.checkLimit(s.sizes())
}

// sizes returns the sizes and kinds of the store's files.
func (s *Store) sizes() retention.Sizes {
	z := &s.shape
	return s.withUses(retention.Sizes{
		Segment: z.segment, Queue: z.queueSegment, State: z.stateSegment, Redo: z.redoSegment, IndexSlots: z.indexSlots, IndexEntries: z.indexEntries,
	})
}

// withUses adds which kinds of file the store has.
func (s *Store) withUses(z retention.Sizes) retention.Sizes {
	z.NoIndex, z.StateTable, z.Sparse = s.opts.NoIndex, s.shape.engine == StateTable, s.opts.Sparse
	return z
}

func (s *opener) checkLimit(z retention.Sizes) error {
	if s.opts.ReadOnly {
		return nil
	}
	return checkMaxDisk(s.opts.Retention.MaxDisk, z)
}

func checkMaxDisk(limit int64, z retention.Sizes) error {
	if least := z.SmallestLimit(limit); limit > 0 && least > limit {
		return remedy.WrongOptions(fmt.Errorf("rocketstore: Retention.MaxDisk is %d, but the sizes of the store's files need at least %d; "+
			"raise the limit, or use a new store with smaller files", limit, least))
	}
	return nil
}
