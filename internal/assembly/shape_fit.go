package assembly

import (
	"cmp"
	"fmt"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// fitSizes chooses the sizes that the options leave open, so that a new store fits into rocketstore.Retention.MaxDisk and its volume.
func (s *opener) fitSizes(marker *ownfile.Marker) error {
	o := &s.opts
	given := s.withUses(retention.Sizes{
		Segment: o.SegmentSize, Queue: o.QueueSegmentSize, State: o.StateSegmentSize, Redo: o.RedoSegmentSize, IndexSlots: o.IndexSlots, IndexEntries: o.IndexEntries,
	})
	z, limit := given, o.Retention.MaxDisk
	if limit > 0 {
		z = given.Fit(limit)
	}
	if volume, decides := s.decidingVolume(marker); decides {
		most := cmp.Or(z.Segment, derive.DefaultLogSize)
		z = given.FitVolume(volume, int64(cmp.Or(o.MaxMessageSize, s.dialect.MaxMessageSize)))
		z.Segment = min(z.Segment, most)
	}
	o.SegmentSize, o.QueueSegmentSize, o.StateSegmentSize, o.RedoSegmentSize, o.IndexSlots, o.IndexEntries = z.Segment, z.Queue, z.State, z.Redo, z.IndexSlots, z.IndexEntries
	return s.checkLimit(given)
}

// decidingVolume returns the size of the log's volume, if that should decide the sizes of a new store. A copy and a member of a group
// must have the sizes of the others.
func (s *opener) decidingVolume(marker *ownfile.Marker) (bytes int64, decides bool) {
	limit := s.opts.Retention.MaxDisk
	keepsSize := limit == 0 && marker.SegmentSize != 0
	if s.opts.SegmentSize != 0 || keepsSize || s.Mode() != Writer {
		return 0, false
	}
	u, err := mappedfile.FolderUsage(s.fsys, derive.CommitLogDir)
	return u.Total, err == nil && u.Total < cmp.Or(limit, 2*defaultSegment)
}

// compactionSegment is the default length of a compaction log's file.
const compactionSegment = 100 << 20

// checkFit refuses a rocketstore.Retention.MaxDisk that the store's sizes cannot meet. It sizes the compaction logs, if nothing has yet.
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
	if s.Mode().OnlyReads() || s.opts.Retention.MaxDisk == 0 {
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
