package retention

import (
	"context"
	"math"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// watchesSize reports whether MaxBytes acts at once, instead of in rounds.
func (r *Retainer) watchesSize() bool { return r.Rules().MaxBytes > 0 && r.Rules().FilesPerRound == 0 }

// sizeLimit returns the greatest end at which the log is within MaxBytes. Its last segment counts in full.
func (r *Retainer) sizeLimit() int64 {
	return r.endWithin(max(r.Rules().MaxBytes, r.files.Log.SegmentSize()))
}

// endWithin returns the greatest end at which the log's segments have at most some bytes. Without room for one, it lies before
// the log.
func (r *Retainer) endWithin(bytes int64) int64 {
	start, _ := r.files.Log.Bounds()
	segment := r.files.Log.SegmentSize()
	if bytes < segment {
		return -1
	}
	return start + min(bytes/segment*segment, math.MaxInt64/2)
}

// tooLong reports whether the log exceeds a MaxBytes that acts at once.
func (r *Retainer) tooLong() bool {
	return r.watchesSize() && r.files.Log.Queue().Written() > r.sizeLimit()
}

// exceedsSize reports whether shrink has something to delete.
func (r *Retainer) exceedsSize() bool { return r.tooLong() || r.overBudget() }

// ArmSizeWatch sets the limits for the log's present start. Puts wait only while deletion works, so they never wait for
// pending messages, for a pause that the options ask for, or after a failure.
func (r *Retainer) ArmSizeWatch(works bool) { r.armAt(r.files.Log.Queue().Written(), works) }

// armAt is ArmSizeWatch for an end of the log.
func (r *Retainer) armAt(end int64, works bool) {
	r.limiting.Lock()
	defer r.limiting.Unlock()
	l, segment := write.NoLimits(), r.files.Log.SegmentSize()
	nextSegment := end - end%segment + segment
	switch limit := r.sizeLimit(); {
	case !r.watchesSize():
	case end > limit && !works:
		l.Wake = nextSegment // try again then
	case r.Rules().Interval > 0:
		l.Wake = limit
	default:
		l.Wake, l.Stall = limit, limit+max(2*segment, r.Rules().MaxBytes/8)
	}
	if r.Rules().MaxDisk > 0 {
		limit := r.endWithin(r.logBudget())
		l.Stop, l.Full = r.endWithin(r.logBudget()+segment), r.errMaxDisk()
		l.Stuck = end > l.Stop && !works // the first put past it waits for one more try
		if works || end <= limit {
			l.Wake = min(l.Wake, limit)
		}
		l.Wake = min(l.Wake, end+segment/2) // the other files grow too
	}
	r.Size.Set(l)
}

// nextLook returns the time after which the sizes need another look, without a put or a round.
func (r *Retainer) nextLook() (pause time.Duration, needed bool) {
	if r.Rules().MaxDisk > 0 || r.isFull() {
		return min(r.Rules().Every, time.Second), true
	}
	return r.Rules().Every, r.tooLong()
}

// shrink deletes what exceeds MaxBytes or MaxDisk.
func (r *Retainer) shrink(ctx context.Context) error {
	r.measure(false)
	leads := r.store.Leads()
	if !leads || !r.exceedsSize() {
		r.ArmSizeWatch(leads) // puts may have passed the limit by now, which is no failure of deletion
		return nil
	}
	// Only dispatched segments can be deleted. A stalled dispatch must not prevent making room.
	last := r.lastSegment()
	_ = r.engine.Dispatch.WaitAllowed(ctx, last)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.Lock()
	defer r.Unlock()
	run := &expiry{pause: r.Rules().Interval}
	run.due = func(_ mappedfile.SegmentInfo, total int64) service.Urgency {
		overMaxBytes := r.watchesSize() && total > r.Rules().MaxBytes
		return service.TooBig.When(overMaxBytes || total > r.logBudget())
	}
	if r.Size.Err(r.files.Log.Queue().Written()) != nil { // the last run was not enough
		r.store.Tidy()
		run.sweep = !r.Rules().KeepQueues
	}
	r.keepUnconsumed(ctx, run)
	start, _ := r.files.Log.Bounds()
	before := r.engine.Writer.Urgent.Load()
	err := r.expire(ctx, run)
	// Rolled records may fill as many segments as they have left. They must not start the next run, or it would never end.
	futile := 3*(r.engine.Writer.Urgent.Load()-before) > run.LogStart-start
	if futile && len(r.Size.Exceeded) > 0 {
		<-r.Size.Exceeded // only this goroutine receives
	}
	unhindered := err == nil && run.Kept == service.Counts{} && !futile
	works := unhindered && len(run.Files) > 0
	if !works && r.overBudget() && !r.lacksRoom() {
		r.awaitTidying(ctx)
	}
	end := r.files.Log.Queue().Written()
	missedASegment := unhindered && r.lastSegment() > last // the run may not have seen the one that puts have just left
	r.armAt(end, works || missedASegment)
	return err
}

// lastSegment returns the physical offset at which the segment of the last record begins.
func (r *Retainer) lastSegment() int64 {
	return max(0, r.files.Log.Queue().Written()-1) / r.files.Log.SegmentSize() * r.files.Log.SegmentSize()
}

// awaitTidying precedes the refusal of puts at MaxDisk. Fast puts can outrun compaction, and should wait for it instead.
func (r *Retainer) awaitTidying(ctx context.Context) {
	const step, longest = 10 * time.Millisecond, 5 * time.Second
	for waited := time.Duration(0); waited < longest && r.store.IsTidying(); waited += step {
		r.store.Tidy()
		if r.pause(ctx, step) != nil {
			return
		}
	}
	r.measure(r.files.Log.Queue().Written() > r.endWithin(r.logBudget()+r.files.Log.SegmentSize()))
}
