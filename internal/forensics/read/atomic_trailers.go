package read

import (
	"context"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// ApplyBatchOffsets brings offsets, as loaded from the store's file, up to date like opening does. It sets the offsets of the
// atomic batches that were committed after the file was saved. It skips damaged trailers, which a check reports.
func (d *Dir) ApplyBatchOffsets(ctx context.Context, offsets *config.ConsumerOffsets) error {
	next, _ := offsets.At(names.BatchTopic, names.BatchGroup, batchlog.TrailerQueue)
	batches := d.BatchFinder()
	defer batches.Close()
	if !batches.looksBack {
		return nil
	}
	from, ok, err := d.unsavedTrailersFrom(next)
	if !ok || err != nil {
		return err
	}
	tables := progress.Of(offsets, nil)
	return tables.Replay(d.Marker().Clean, func() error {
		d.WalkLog(ctx, LogRange{From: from}, finding.Ignore, func(r *LogRecord, failed error) bool {
			if err = failed; err != nil || r.Damaged != "" || !batchlog.IsTrailer(&r.Record) || r.QueueOffset < next {
				return err == nil
			}
			var b Batch
			if b, err = batches.Of(r); err == nil && b.State != BatchUnfinished {
				trailer, _ := batchlog.DecodeTrailer(r.Body)
				tables.ApplyTrailer(tables.NextTrailer(), r.QueueOffset+1, trailer.Offsets)
				next = r.QueueOffset + 1
			}
			return err == nil
		})
		return err
	})
}

// unsavedTrailersFrom returns a physical offset at or before the trailer with the queue offset next, or false if there can be none.
func (d *Dir) unsavedTrailersFrom(next int64) (from int64, ok bool, err error) {
	segs, err := d.Stored().QueueSegments(derive.QueueDir, names.BatchTopic, batchlog.TrailerQueue)
	if err != nil {
		return 0, false, err
	}
	if len(segs) > 0 {
		u, found, err := d.UnitAt(names.BatchTopic, batchlog.TrailerQueue, max(next, segs[0].Start/consumequeue.UnitSize))
		if err != nil || found && u.IsFiller() {
			return 0, true, err
		}
		if found && u.Valid() {
			return u.PhysicalOffset, true, nil
		}
	}
	if d.Clean() || !d.Exists(layout.Marker) {
		return 0, false, nil
	}
	if stop := d.Marker().Clean; stop != nil { // the trailer may have no unit yet
		return stop.Dispatched, stop.LogEnd < 0, nil
	}
	return 0, true, nil
}
