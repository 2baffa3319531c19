package restore

import (
	"context"
	"errors"
	"io"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// completeTimers writes RocketMQ's timer wheel, and counts the overdue timers if any timer waits.
func (r *restorer) completeTimers(ctx context.Context, waiting bool) error {
	wheel, err := r.needsWheel()
	if err != nil || !wheel && !waiting {
		return err
	}
	return r.withStore(ctx, func(s *rocketstore.Store) error {
		found, err := (*assembly.Store)(s).Timers().Survey(ctx, wheel)
		r.result.OverdueTimers = found.Overdue
		if found.Inferred {
			r.warnf("%s: %s", timerlog.CheckpointFile, found.Explain(history.TimeText))
		}
		return err
	})
}

// mendTimers writes RocketMQ's timer wheel for a store that does not open.
func (r *restorer) mendTimers(ctx context.Context) error {
	wheel, err := r.needsWheel()
	if err != nil || !wheel {
		return err
	}
	if r.Mender == nil {
		return errors.New("only storectl derives it from a damaged log")
	}
	warnings, err := r.Mender.WriteWheel(ctx, r.to)
	r.warnings = append(r.warnings, warnings...)
	return err
}

// needsWheel reports whether RocketMQ would look for timers in a wheel that is not there. A store that delivers nothing leaves
// RocketMQ's own checkpoint as it is.
func (r *restorer) needsWheel() (bool, error) {
	_, directory := r.to.(io.Closer)                              // in memory, a wheel is large and of no use
	c, _ := timerlog.ReadCheckpoint(r.to)                         // without one, RocketMQ reads all timers from the log
	used := c.LogEnd > 0 || timerindex.ProgressOf(c).Enqueued > 0 // RocketMQ may save LogEnd much later
	if wheel, err := safefile.Exists(r.to, timerlog.WheelFile); err != nil || wheel || !directory || !used {
		return false, err
	}
	if timerindex.MayUseRocksDB(c, r.to) {
		r.warnf("nothing shows which timers were in the wheel and which in RocksDB: RocketMQ fills its wheel from the log again, " +
			"unless timerStopEnqueue is set, so timed messages may arrive twice")
		return false, safefile.Remove(r.to, timerlog.CheckpointFile)
	}
	return true, nil
}
