package retention

import (
	"context"
	"errors"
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

// keepUnconsumed applies Rules.KeepUnconsumed to a run.
func (r *Retainer) keepUnconsumed(ctx context.Context, run *expiry) {
	if !r.Rules().KeepUnconsumed {
		return
	}
	due := run.due
	run.unconsumed = sync.OnceValues(func() (int64, string) {
		if !run.dry {
			r.store.PassBlocked(ctx, r.agedEnd(due))
		}
		return r.store.FirstUnconsumed()
	})
	run.due = func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		level := due(f, total)
		if level != service.Aged {
			return level
		}
		first, consumer := run.unconsumed()
		if f.Start+r.files.Log.SegmentSize() <= first {
			return level
		}
		run.KeptFor, run.keptForGroup = consumer, true
		return service.NotDue
	}
}

// agedEnd returns the physical offset before which all segments are due by their age.
func (r *Retainer) agedEnd(due func(mappedfile.SegmentInfo, int64) service.Urgency) int64 {
	end, logEnd := r.files.Log.Bounds()
	for _, f := range r.files.Log.Queue().Segments() {
		next := f.Start + r.files.Log.SegmentSize()
		if next > logEnd || due(f, 0) < service.Aged {
			break
		}
		end = next
	}
	return end
}

// logUnconsumed reports once which reader keeps old segments, and each time that the disk's limits take its messages.
func (r *Retainer) logUnconsumed(run *expiry) {
	if run.KeptFor != "" && run.KeptFor != r.keptFor {
		r.keptFor = run.KeptFor
		if run.keptForGroup { // its messages have waited for longer than MaxAge
			r.logger.Error("retention keeps old segments, because a group has not consumed them", "consumer", run.KeptFor)
		} else {
			r.logger.Warn("retention keeps old segments, because a copy or the backup has not fetched them", "consumer", run.KeptFor)
		}
	}
	if run.unconsumed == nil || len(run.Files) == 0 {
		return
	}
	start, _ := r.files.Log.Bounds()
	if first, consumer := run.unconsumed(); first < start && consumer != "" {
		r.logger.Error("unconsumed messages deleted to stay within the limits", "consumer", consumer)
	}
}
