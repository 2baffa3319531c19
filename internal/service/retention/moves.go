package retention

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file decides whether a run moves what is pending. The package comment gives the reasons.

// weigh estimates the bytes that the holders would write to free the log before a physical offset.
func (r *Retainer) weigh(before int64) (sum service.Weight) {
	for _, h := range r.engine.Holders {
		w := h.Weigh(before)
		sum.Jobs, sum.Others = sum.Jobs+w.Jobs, sum.Others+w.Others
	}
	return sum
}

// weighLog weighs the whole log, and remembers the result. The caller holds the turn.
func (r *Retainer) weighLog() int64 {
	_, r.weighedAt = r.files.Log.Bounds()
	live := int64(r.packing * float64(r.weigh(r.weighedAt).Sum()))
	r.live.Store(live)
	return live
}

// pays reports whether it is worth copying some live bytes to free a length of the log.
func (r *Retainer) pays(live, length int64) bool {
	if !r.overBudget() || r.isFull() {
		return 2*live <= length
	}
	promised := 3*live <= r.Rules().MaxDisk && length-live >= r.files.Log.SegmentSize() // large segments may leave a short log
	return 4*live <= 3*length || promised
}

// movesPay reports whether it is worth moving what is pending before a physical offset. The caller holds the turn.
func (r *Retainer) movesPay(before int64, due service.Urgency) bool {
	start, end := r.files.Log.Bounds()
	live := int64(r.packing * float64(r.weigh(before).Sum()))
	if r.pays(live, before-start) {
		return true
	}
	restIsNeeded := due == service.Dead && !r.overBudget()
	return !restIsNeeded && !r.isFull() && r.pays(r.weighLog(), end-start) // a cluster would use up the reserve
}

// planMoves decides whether a run moves what is pending in the due segments, from the first one up to a physical offset.
// It returns how far this pass goes.
func (r *Retainer) planMoves(ctx context.Context, run *expiry, first mappedfile.SegmentInfo, due service.Urgency, dueEnd int64) (end int64) {
	if run.frugal || run.agreed {
		return dueEnd
	}
	end = dueEnd
	step, firstEnd := r.step(), first.Start+r.files.Log.SegmentSize()
	inSteps := r.Rules().refuses() && !run.dry && dueEnd > first.Start+step
	if inSteps && r.weigh(dueEnd).Sum() > step { // all copies at once would pass the limit
		end = first.Start + step
	}
	maxAge := r.Rules().MaxAge
	isOld := maxAge > 0 && r.hasAge(first, time.UnixMilli(r.store.Now()), maxAge)
	pays := due == service.Forced || r.movesPay(end, due)
	run.moves = pays || run.asked || isOld
	if !run.moves {
		r.letHoldersTidy(ctx, run.deletion(end, due))
		pays = r.movesPay(end, due)
		if !pays && end > firstEnd && r.movesPay(firstEnd, due) {
			pays, end = true, firstEnd
		}
		start, logEnd := r.files.Log.Bounds()
		run.moves = pays || r.isFull() && r.pays(r.weighLog(), logEnd-start) // only a job's copy is much larger than its record
	}
	run.movesJobs, run.paused = pays || run.moves && r.jobsPay(end), end < dueEnd
	return end
}

// jobsPay reports whether it is worth moving the jobs before a physical offset, if all else moves anyway.
func (r *Retainer) jobsPay(before int64) bool {
	start, _ := r.files.Log.Bounds()
	return 2*r.weigh(before).Jobs <= before-start
}

// letHoldersTidy announces a run without moves. The holders then end what only looks live, such as the check points of finished jobs.
func (r *Retainer) letHoldersTidy(ctx context.Context, d service.Deletion) {
	d.MayMove, d.MayMoveJobs = false, false
	for _, h := range r.engine.Holders {
		h.BeginRun(ctx, d)()
	}
}

// lap is the state of the log when retention began to delete for a limit. It lasts over several runs, until the log is short enough
// or all those segments are gone.
type lap struct {
	start, end   int64
	moved, added int64 // of the SizeWatch
	live         int64 // as weighed, without packing
}

// continueLap begins a lap, unless one is under way. The caller holds the turn.
func (r *Retainer) continueLap() {
	start, end := r.files.Log.Bounds()
	if r.lap == nil || r.lap.start >= start {
		r.lap = &lap{start, end, r.Size.Moved.Load(), r.Size.Added.Load(), int64(float64(r.live.Load()) / r.packing)}
	}
}

// endLap ends a lap whose full segments are all deleted. If it has freed little, endLap corrects the estimates. The caller holds the turn.
func (r *Retainer) endLap() (over, futile bool) {
	l, segment := r.lap, r.files.Log.SegmentSize()
	start, end := r.files.Log.Bounds()
	if start+segment <= l.end {
		return false, false
	}
	r.lap = nil
	live := max(1, r.weigh(end).Sum())
	share := float64(r.Size.Moved.Load()-l.moved) / float64(start-l.start)
	// A move also causes records that do not count as moved. They show if neither a put nor finished work has changed the log.
	isUnchanged := r.Size.Added.Load() == l.added && 8*live >= 7*l.live && end-start+segment > l.end-l.start
	stillOverLimit := r.passesStop() || r.tooLong()
	futile = share >= 7.0/8 || share > 0 && isUnchanged && stillOverLimit
	if futile {
		share = 1
	}
	if share > 3.0/4 {
		r.packing = max(1, share*float64(end-start)/float64(live))
	}
	return true, futile
}
