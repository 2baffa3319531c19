package retention

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// watchesSize reports whether MaxBytes acts at once, instead of in rounds.
func (r *Retainer) watchesSize() bool { return r.rules.MaxBytes > 0 && r.rules.FilesPerRound == 0 }

// sizeLimit returns the greatest end at which the log is within MaxBytes. Its last segment counts in full.
func (r *Retainer) sizeLimit() int64 {
	start, _ := r.files.Log.Bounds()
	segment := r.files.Log.SegmentSize()
	return start + min(max(1, r.rules.MaxBytes/segment)*segment, math.MaxInt64/2)
}

// tooLong reports whether the log exceeds a MaxBytes that acts at once.
func (r *Retainer) tooLong() bool {
	return r.watchesSize() && r.files.Log.Queue().Written() > r.sizeLimit()
}

// ArmSizeWatch sets the limits for the log's present start. Puts wait only while deletion works, so they never wait for
// owed messages, for a pause that the options ask for, or after a failure.
func (r *Retainer) ArmSizeWatch(works bool) {
	if !r.watchesSize() {
		r.Size.Set(math.MaxInt64, math.MaxInt64)
		return
	}
	limit, segment, end := r.sizeLimit(), r.files.Log.SegmentSize(), r.files.Log.Queue().Written()
	if end > limit && !works {
		r.Size.Set(end-end%segment+segment, math.MaxInt64) // try again with the next segment
		return
	}
	stallAt := limit + max(2*segment, r.rules.MaxBytes/8)
	if r.rules.Interval > 0 {
		stallAt = math.MaxInt64
	}
	r.Size.Set(limit, stallAt)
}

// shrink deletes what exceeds MaxBytes.
func (r *Retainer) shrink(ctx context.Context) error {
	if leads := r.store.Leads(); !leads || !r.tooLong() {
		r.ArmSizeWatch(leads) // puts may have passed the limit by now, which is no failure of deletion
		return nil
	}
	// Only dispatched segments can be deleted. A stalled dispatch must not prevent making room.
	if _ = r.engine.Dispatch.WaitAllowed(ctx, r.files.Log.Queue().Written()-r.files.Log.SegmentSize()); ctx.Err() != nil {
		return ctx.Err()
	}
	r.Lock()
	defer r.Unlock()
	run := &expiry{pause: r.rules.Interval}
	run.due = func(_ mappedfile.SegmentInfo, total int64) service.Urgency {
		return service.TooBig.When(total > r.rules.MaxBytes)
	}
	r.keepUnconsumed(run)
	start, _ := r.files.Log.Bounds()
	before := r.engine.Writer.Urgent.Load()
	err := r.expire(ctx, run)
	// Rolled records may fill as many segments as they have left. They must not start the next run, or it would never end.
	futile := 3*(r.engine.Writer.Urgent.Load()-before) > run.LogStart-start
	if futile && len(r.Size.Exceeded) > 0 {
		<-r.Size.Exceeded // only this goroutine receives
	}
	r.ArmSizeWatch(err == nil && len(run.Files) > 0 && run.Kept == service.Owed{} && !futile)
	return err
}
