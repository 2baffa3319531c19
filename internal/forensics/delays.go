package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
)

// ApplyDeliveries brings saved, as loaded from the store's file, up to date like opening does: after a crash, the log has
// deliveries that the file lacks. The returned function reports whether a record is in the schedule topic and does not wait.
// The deletion of its topic does not finish a delayed message; see [Dir.Catalog] for that.
func (d *Dir) ApplyDeliveries(ctx context.Context, saved *config.DelayOffsets) (finished func(*commitlog.Record) bool, err error) {
	return d.configured().ApplyDeliveries(ctx, saved)
}
