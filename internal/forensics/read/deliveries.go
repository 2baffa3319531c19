package read

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/recovery"
)

// Unsettled returns the physical offset from which the next opening reviews the log for deliveries and commits, or progress.All.
func (d *Dir) Unsettled(ctx context.Context) (int64, error) {
	next := progress.Opening{Stop: d.Marker().Clean, Unclean: !d.Clean(), NoCheckpoint: d.Checkpoint() == recovery.Checkpoint{}}
	if next.Unsettled(0, 1) == progress.All {
		return progress.All, nil
	}
	segs, size, err := d.Segments(finding.Ignore)
	if err != nil || len(segs) == 0 || size <= 0 {
		return progress.All, err
	}
	end, err := d.DataEnd(ctx, segs)
	return next.Unsettled(end, size), err
}

// ApplyDeliveries brings saved, as loaded from the store's file, up to date like opening does: after a crash, the log has
// deliveries that the file lacks. The returned function reports whether a record is in the schedule topic and does not wait.
// The deletion of its topic does not finish a delayed message; see removal.Catalog for that.
func (d *Dir) ApplyDeliveries(ctx context.Context, saved *config.DelayOffsets) (finished func(*commitlog.Record) bool, err error) {
	from, err := d.Unsettled(ctx)
	if err != nil {
		return nil, err
	}
	src, tables := d.Source(), progress.Of(nil, saved)
	defer src.Close()
	if from != progress.All {
		walk := func(from, _ int64, visit func(*commitlog.Record)) error {
			return d.EachServed(ctx, d.Log(ctx, LogRange{From: from}, finding.Ignore), func(r *LogRecord) error {
				visit(&r.Record)
				return nil
			})
		}
		_, err = delays.CatchUp(src, walk, from, progress.All, tables)
	}
	return delays.Finished(src, tables), cmp.Or(err, src.Err())
}
