package retention

import (
	"context"
	"sync"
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
	run := &expiry{files: r.Rules().FilesPerRound, pause: r.Rules().Interval, due: func(mappedfile.SegmentInfo, int64) service.Urgency { return service.NotDue }}
	if !r.addDead(run) {
		return r.moveLeftovers(ctx)
	}
	defer r.applyRefuseRatio()
	run.sweep = r.sweepDue()
	return r.expire(ctx, run)
}

// addDead makes a run delete the segments without a live message too, and reports whether there are any.
func (r *Retainer) addDead(run *expiry) bool {
	due, last := run.due, r.store.DeadEnd()-r.files.Log.SegmentSize()
	run.due = func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		if f.Start <= last {
			return max(service.Dead, due(f, total))
		}
		return due(f, total)
	}
	start, _ := r.files.Log.Bounds()
	return start <= last
}

// keepUnconsumed applies Rules.KeepUnconsumed to a run.
func (r *Retainer) keepUnconsumed(run *expiry) {
	if !r.Rules().KeepUnconsumed {
		return
	}
	due := run.due
	run.unconsumed = sync.OnceValues(r.store.FirstUnconsumed)
	run.due = func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		level := due(f, total)
		if level != service.Aged {
			return level
		}
		first, consumer := run.unconsumed()
		if f.Start+r.files.Log.SegmentSize() <= first {
			return level
		}
		run.KeptFor = consumer
		return service.NotDue
	}
}

// logUnconsumed reports once which reader keeps old segments, and each time that the disk's limits take its messages.
func (r *Retainer) logUnconsumed(run *expiry) {
	if run.KeptFor != "" && run.KeptFor != r.keptFor {
		r.keptFor = run.KeptFor
		r.logger.Warn("retention keeps old segments, because a group has not consumed them, or a copy or the backup has not fetched them", "consumer", run.KeptFor)
	}
	if run.unconsumed == nil || len(run.Files) == 0 {
		return
	}
	start, _ := r.files.Log.Bounds()
	if first, consumer := run.unconsumed(); first < start && consumer != "" {
		r.logger.Error("unconsumed messages deleted to stay within the limits", "consumer", consumer)
	}
}
