package retention

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Full is the root package's DiskFullError.
type Full struct {
	Usage mappedfile.Usage
	Limit float64
}

// Full returns nil unless RefuseRatio refuses puts.
func (r *Retainer) Full() *Full { return r.full.Load() }

// Usage measures the disk of the log.
func (r *Retainer) Usage() (mappedfile.Usage, error) {
	if usage := r.Rules().Usage; usage != nil {
		return usage()
	}
	return mappedfile.FolderUsage(r.files.FS, recovery.CommitLogDir)
}

func (r *Retainer) warnOfUnknownUse() {
	if !r.Rules().byDisk() {
		return
	}
	if _, err := r.Usage(); err != nil {
		r.logger.Warn("disk use is unknown; the retention ratios have no effect", "err", err)
	}
}

// applyRefuseRatio measures the disk and starts or stops refusing puts. The caller holds the turn.
func (r *Retainer) applyRefuseRatio() {
	nothingToDo := !r.Rules().byDisk() && r.full.Load() == nil
	isMember := r.engine.Writer.Propose != nil // a group decides by its majority
	if nothingToDo || isMember {
		return
	}
	var full *Full
	if u, err := r.Usage(); err == nil && above(u, r.Rules().RefuseRatio) {
		full = &Full{Usage: u, Limit: r.Rules().RefuseRatio}
	}
	switch was := r.full.Swap(full); {
	case was == nil && full != nil:
		r.logger.Error("puts are refused, because the disk is too full", "used", full.Usage.Ratio(), "limit", full.Limit)
	case was != nil && full == nil:
		r.logger.Info("the disk has room; puts are accepted again")
	}
}

// isFull reports whether puts are refused for lack of room on the disk.
func (r *Retainer) isFull() bool { return r.engine.Reserve.Err() != nil || r.full.Load() != nil }

// lacksRoom reports whether a full disk or MaxDisk refuses puts.
func (r *Retainer) lacksRoom() bool {
	return r.isFull() || r.Size.Err(r.files.Log.Queue().Written()) != nil
}

// relieve applies the rules at once if puts lack room.
func (r *Retainer) relieve(ctx context.Context) error {
	if !r.lacksRoom() {
		return nil
	}
	r.store.Tidy()
	return errors.Join(r.reclaim(ctx), r.round(ctx))
}

// leaveOnlySegment begins a second segment on a full disk, because the last one is never deleted. The only one must be due,
// and used up or old. Under MaxDisk it goes if it keeps more than its own size in other files.
func (r *Retainer) leaveOnlySegment(ctx context.Context, run *expiry) error {
	log := r.files.Log
	start, end := log.Bounds()
	if run.agreed || end == start || end-start > log.SegmentSize() || !r.lacksRoom() {
		return nil
	}
	if r.overBudget() && r.store.StaleBytes() > log.SegmentSize() {
		return r.store.LeaveSegment(ctx, start)
	}
	if !r.isFull() {
		return nil
	}
	known := r.ages
	r.ages = reader.NewSegmentAges(log, r.files.Queues) // it may still grow, so its age must not be remembered
	due := run.due(log.Queue().Segments()[0], log.SegmentSize())
	r.ages = known
	youngWithRoom := due != service.Aged && end-start < log.SegmentSize()
	if due == service.NotDue || youngWithRoom {
		return nil
	}
	return r.store.LeaveSegment(ctx, start)
}

// leaveDeadSegment is leaveOnlySegment for one in which removals have left nothing. It also keeps the files of the deleted topics.
func (r *Retainer) leaveDeadSegment(ctx context.Context) error {
	start, end := r.files.Log.Bounds()
	if end == start || end-start > r.files.Log.SegmentSize() || !r.lacksRoom() || r.store.DeadEnd() < end {
		return nil
	}
	return r.store.LeaveSegment(ctx, start)
}

// obstacle is what has kept a due segment: pending messages, or else a failure.
type obstacle struct {
	service.Counts
	err error
}

// recordBlocked remembers what has ended a run, for Explain.
func (r *Retainer) recordBlocked(run *expiry, err error) {
	if run.Kept != (service.Counts{}) || errors.Is(err, syscall.ENOSPC) {
		r.blocked.Store(&obstacle{run.Kept, err})
	} else if len(run.Files) > 0 {
		r.blocked.Store(nil)
	}
}

// Explain adds to an error about a full disk why retention has not made room, and what to do.
func (r *Retainer) Explain(err error) error {
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	blocked := r.blocked.Load()
	if start, _ := r.files.Log.Bounds(); blocked == nil && start < r.rolledTo.Load() {
		return fmt.Errorf("%w; deletion has freed little, because it had to copy timers, jobs or values that the store still owes: "+
			"free some space, trim or delete topics, or end what you can of those", err)
	}
	if blocked == nil {
		return fmt.Errorf("%w; no segment is due for deletion: free some space, trim or delete topics, or keep less", err)
	}
	if blocked.Counts == (service.Counts{}) {
		return fmt.Errorf("%w; the oldest segment cannot be deleted (%w): free some space, or trim the topic that it names", err, blocked.err)
	}
	var parts []string
	for _, kind := range []struct {
		n    int64
		name string
	}{
		{blocked.Delayed, "delayed or timed messages"},
		{blocked.Transactions, "open transactions"},
		{blocked.Jobs, "jobs"},
		{blocked.IDs, "ids of batches"},
		{blocked.Values, "values"},
	} {
		if kind.n > 0 {
			parts = append(parts, fmt.Sprint(kind.name, ": ", kind.n))
		}
	}
	return fmt.Errorf("%w; the oldest segments hold what the store still owes (%s), which cannot move or does not fit into what is left of the reserve of %d bytes: "+
		"make more room, end what you can of it, or give it up with `storectl expire --force` or ExpireOptions.Force", err, strings.Join(parts, ", "), r.engine.Reserve.Size())
}
