package retention

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// reclaimDelay lets the removals of a moment share one search for dead segments.
const reclaimDelay = time.Second

// reclaim deletes the segments that removals have emptied.
func (r *Retainer) reclaim(ctx context.Context) error {
	if !r.store.Leads() || !r.Reclaims.Load() {
		return nil
	}
	r.Lock()
	defer r.Unlock()
	if err := r.leaveDeadSegment(ctx); err != nil {
		return err
	}
	run := &expiry{files: r.Rules().FilesPerRound, pause: r.Rules().Interval, due: nothingDue}
	var err error
	if !r.addDead(run) {
		err = r.moveLeftovers(ctx)
		if !r.addSpent(run) {
			return err
		}
	}
	defer r.applyRefuseRatio()
	run.sweep = r.sweepDue()
	return errors.Join(err, r.expire(ctx, run)) // a failed move may only lack the room that this makes
}

// addDead makes a run delete the segments without a live message too, and reports whether there are any.
func (r *Retainer) addDead(run *expiry) bool { return r.addBefore(run, r.store.DeadEnd()) }

// addSpent is addDead for what the store itself has written since the last removal, such as copies of jobs. While puts lack
// room, there may be nothing left to remove. A store that has never deleted a segment keeps them all.
func (r *Retainer) addSpent(run *expiry) bool {
	start, _ := r.files.Log.Bounds()
	run.frugal = true // its own copies would be due next, without end
	return start > 0 && r.lacksRoom() && r.addBefore(run, r.store.SpentEnd())
}

// addBefore makes the segments before a physical offset due, and reports whether there are any.
func (r *Retainer) addBefore(run *expiry, end int64) bool {
	due, last := run.due, end-r.files.Log.SegmentSize()
	run.due = func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		return max(service.Dead.When(f.Start <= last), due(f, total))
	}
	start, _ := r.files.Log.Bounds()
	return start <= last
}
