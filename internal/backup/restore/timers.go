package restore

import (
	"context"
	"io"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/timerlog"
)

// completeTimers writes RocketMQ's timer wheel, and counts the overdue timers if any timer waits.
func (r *restorer) completeTimers(ctx context.Context, waiting bool) error {
	rebuild, err := r.needsWheel()
	if err != nil || !rebuild && !waiting {
		return err
	}
	d, err := read.Open(readfs.Of(r.to))
	if err == nil && rebuild {
		_, err = timers.Rebuild(ctx, d, r.to, func(f finding.Finding) { r.warnf("%s: %s", f.File, f.Text) })
	}
	if err != nil || !waiting {
		return err
	}
	now := r.now()
	for timer, err := range pending.List(ctx, d, pending.Query{Kinds: []string{pending.Timer}}, func(finding.Finding) {}) {
		if err != nil {
			return err
		}
		if timer.Due <= now {
			r.result.OverdueTimers++
		}
	}
	return nil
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
