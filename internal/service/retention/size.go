package retention

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/write"
)

// watchesSize reports whether MaxBytes acts at once, instead of in rounds, and refuses no put.
func (r *Retainer) watchesSize() bool {
	return r.Rules().MaxBytes > 0 && r.Rules().FilesPerRound == 0 && !r.refusesAtMaxBytes()
}

// sizeLimit returns the greatest end at which the log is within MaxBytes. Its last segment counts in full.
func (r *Retainer) sizeLimit() int64 {
	start, _ := r.files.Log.Bounds()
	segment := r.files.Log.SegmentSize()
	return start + min(max(1, (r.Rules().MaxBytes-r.files.Kept.List().Bytes())/segment)*segment, unlimited)
}

// tooLong reports whether the log exceeds a MaxBytes that acts at once.
func (r *Retainer) tooLong() bool {
	return r.watchesSize() && r.files.Log.Queue().Written() > r.sizeLimit()
}

// exceedsSize reports whether shrink has something to delete.
func (r *Retainer) exceedsSize() bool { return r.tooLong() || r.overBudget() }

// ArmSizeWatch sets the limits for the log's present start. Puts wait only while deletion works, so they never wait for
// pending messages, for a pause that the options ask for, or after a failure.
func (r *Retainer) ArmSizeWatch(works bool) { r.arm(works, r.beginLook()) }

// look is the beginning of the work that ends with new limits.
type look struct {
	number int64
	began  time.Time
}

func (r *Retainer) beginLook() look {
	l := look{r.Size.BeginLook(), time.Now()}
	r.countJobs()
	return l
}

// arm is ArmSizeWatch after a run.
func (r *Retainer) arm(works bool, since look) {
	r.limiting.Lock()
	defer r.limiting.Unlock()
	l, segment, end := write.NoLimits(), r.files.Log.SegmentSize(), r.files.Log.Queue().Written()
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
	l.Charged = r.Size.Charged.Load()
	if r.refuses() {
		r.addStop(&l, end+r.owing(), works, since)
		r.addCeiling(&l, end)
	}
	r.Size.Set(l)
}

// shortestRefusal is how long puts are refused without another look, at least.
const shortestRefusal = 10 * time.Millisecond

// addStop adds the limits that refuse puts.
func (r *Retainer) addStop(l *write.Limits, end int64, works bool, since look) {
	start, _ := r.files.Log.Bounds()
	l.Slack, l.Largest, l.Full = r.slack(), r.largestWrite(), r.errLimit()
	if r.Rules().MaxDisk > 0 {
		l.QueueCost = r.queueCost()
		l.Charged += l.QueueCost + r.diskRoom() - r.room() // the latter is what MaxBytes leaves unused
	}
	l.Stop = start + r.room() - l.Slack
	l.Overrun = l.Stop
	l.Look = end + max(r.files.Log.SegmentSize(), (l.Stop-end)/3) // a record may take twice its size in other files
	l.Wake = min(l.Wake, end+l.Slack)
	if mark := start + r.mark(); works || end <= mark {
		l.Wake = min(l.Wake, mark)
	}
	l.Stuck = !works && end+r.Size.Wanted.Load() > l.Stop // else the first put past it waits for one more try
	if end <= start+r.mark() {
		r.shortAt.Store(0)
	}
	shortAt := r.shortAt.Load()
	l.Short = shortAt > 0 && end > l.Stop
	if !l.Stuck && !l.Short {
		return
	}
	if l.Stuck {
		l.Overrun = max(l.Stop, end+l.Slack)
	}
	took := time.Since(since.began)
	l.Full, l.Number = r.Explain(l.Full), since.number
	if !l.Stuck { // jobs may have ended since that plan
		l.Number = shortAt
	}
	l.Until = time.Now().Add(min(max(shortestRefusal, restFactor*took), time.Second))
	l.Rested = time.Now().Add(min(took, time.Second))
	if blocked := r.blocked.Load(); blocked != nil {
		l.HeldBy = blocked.groups
	}
}

// noteShortage lets puts fail at once if a plan leaves no room for them. Retries always make some garbage, so the passes would
// otherwise seem to get on, and a put would wait until the outage ends. over is the excess before the plan, without waiting writes,
// and look the number of a look that began then.
func (p *plan) noteShortage(run *expiry, wanted, over, look int64) {
	if len(*p.jobCosts.Load()) == 0 || over-p.frees <= p.step() {
		p.shortAt.Store(0)
		return
	}
	if wasShort := p.shortAt.Swap(look) > 0; !wasShort {
		p.explain(run, wanted, nil)
		p.recordBlocked(run, nil)
		p.ArmSizeWatch(true)
	}
}

// addCeiling adds the limits for jobs. If deletion cannot keep the log below the ceiling, the open jobs go on in small steps.
func (r *Retainer) addCeiling(l *write.Limits, end int64) {
	start, _ := r.files.Log.Bounds()
	l.JobCost = *r.jobCosts.Load()
	l.FollowUps = max(l.Stop+l.Slack, start+r.lengthAt(ofFollowUps))                    // a small limit still has two segments
	l.Ceiling = max(l.FollowUps, start+r.lengthAt(ofCeiling)-r.files.Log.SegmentSize()) // a pass writes before it deletes
	l.Crowded = l.Ceiling
	if l.Stuck && end > l.Ceiling {
		l.Ceiling = end + l.Slack/4
	}
	if isOverdrawn := end+r.Size.Owed.Load() > l.FollowUps; isOverdrawn {
		l.Crowded = start + r.lengthAt(ofPressure)
	}
}

// nextLook returns the time after which the sizes need another look, without a put or a round.
func (r *Retainer) nextLook() (pause time.Duration, needed bool) {
	if r.refuses() || r.isFull() {
		return min(r.Rules().Every, time.Second), true
	}
	return r.Rules().Every, r.tooLong()
}

// shrink deletes what exceeds MaxBytes or MaxDisk.
func (r *Retainer) shrink(ctx context.Context) error {
	since := r.beginLook()
	r.measure(false)
	leads := r.store.Leads()
	if !leads || !r.exceedsSize() {
		r.ArmSizeWatch(leads) // puts may have passed the limit by now, which is no failure of deletion
		return nil
	}
	// Only dispatched segments can be deleted. A stalled dispatch must not prevent making room.
	last := r.lastSegment()
	upTo := last
	if r.passesStop() { // the newest records may end a transaction that keeps the oldest segment
		upTo = r.files.Log.Queue().Written()
		_ = r.engine.Reader.Unstage(upTo - 1) // after a failure the log refuses the next put
	}
	_ = r.engine.Dispatch.WaitAllowed(ctx, upTo)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.Lock()
	defer r.Unlock()
	works, err := r.clean(ctx)
	if !works && r.passesStop() && !r.lacksRoom() {
		r.awaitTidying(ctx)
	}
	unhindered := err == nil && !r.isKept()
	missedASegment := unhindered && r.lastSegment() > last // the run may not have seen the one that puts have just left
	if !works && r.isFull() {
		r.Size.ForgetWake() // the pass's own writes have failed, and would start the next one at once
	}
	r.arm(works || missedASegment, since)
	return err
}

// clean makes passes until the log is short enough. It reports whether deletion works.
func (r *Retainer) clean(ctx context.Context) (works bool, _ error) {
	r.confirmCharges(ctx)
	if r.lacksRoom() {
		r.store.Tidy()
	}
	sweepErr := r.sweepForRoom(ctx)
	end := r.files.Log.Queue().Written()
	for tries := 0; r.exceedsSize(); {
		run := &expiry{demand: r.bySize, pause: r.Rules().Interval, sweep: r.overBudget() && r.sweepsForRoom()}
		err := r.expire(ctx, run)
		switch {
		case err == nil && !run.hasFreed() && run.caughtUp && tries < 3:
			tries++
		case err != nil || !run.hasFreed():
			return false, errors.Join(sweepErr, err)
		case run.LogStart >= end: // the other rules get a turn
			return true, sweepErr
		}
	}
	return true, sweepErr
}

// lastSegment returns the physical offset at which the segment of the last record begins.
func (r *Retainer) lastSegment() int64 {
	return max(0, r.files.Log.Queue().Written()-1) / r.files.Log.SegmentSize() * r.files.Log.SegmentSize()
}

// longestTidying is how long retention waits for others, before it refuses puts.
const longestTidying = 5 * time.Second

// awaitTidying precedes the refusal of puts at MaxDisk. Fast puts can outrun compaction, and should wait for it instead.
func (r *Retainer) awaitTidying(ctx context.Context) {
	const step = 10 * time.Millisecond
	for waited := time.Duration(0); waited < longestTidying && r.store.IsTidying(); waited += step {
		r.store.Tidy()
		if r.pause(ctx, step) != nil {
			return
		}
	}
	r.measure(true)
}
