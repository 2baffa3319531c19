package read

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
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
