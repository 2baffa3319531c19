package retention

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// unconsumedMark is the oldest message that a group has yet to consume. A run looks for it once, when it first matters.
type unconsumedMark struct {
	find     func() (physical int64, consumer string)
	known    bool
	physical int64  // without such a message, how far the search has got
	consumer string // topic@group, or ""
}

func (m *unconsumedMark) get() *unconsumedMark {
	if !m.known {
		m.physical, m.consumer = m.find()
		m.known = true
	}
	return m
}

// keepUnconsumed applies Rules.KeepUnconsumed and Rules.RefuseWhenFull to a run.
func (r *Retainer) keepUnconsumed(ctx context.Context, run *expiry) {
	if !r.Rules().KeepUnconsumed {
		return
	}
	due := run.due
	run.unconsumed = &unconsumedMark{find: func() (int64, string) { return r.firstUnconsumed(ctx, run, due) }}
	run.due = func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		level := due(f, total)
		if !r.yields(level) {
			return level
		}
		_, end := r.files.Log.Bounds()
		first := run.unconsumed.get()
		if min(f.Start+r.files.Log.SegmentSize(), end) <= first.physical {
			return level
		}
		run.KeptFor, run.keptForGroup = first.consumer, true
		return service.NotDue
	}
}

// yields reports whether an unconsumed message keeps a segment of some urgency.
func (r *Retainer) yields(level service.Urgency) bool {
	return level == service.Aged || level == service.TooBig && r.Rules().RefuseWhenFull
}

// firstUnconsumed is Store.FirstUnconsumed. If that lies in a due segment, work queues first move their offsets as far as they can.
func (r *Retainer) firstUnconsumed(ctx context.Context, run *expiry, due func(mappedfile.SegmentInfo, int64) service.Urgency) (int64, string) {
	physical, consumer := r.store.FirstUnconsumed()
	if run.dry || consumer == "" {
		return physical, consumer
	}
	end := r.wantedEnd(run, due)
	if physical >= end {
		return physical, consumer
	}
	r.store.PublishOffsets(ctx)
	if r.jobsPay(end) || r.movesPay(end, service.Aged) {
		r.store.PassBlocked(ctx, end)
	}
	return r.store.FirstUnconsumed()
}

// wantedEnd returns the physical offset before which all segments are due by age or size.
func (r *Retainer) wantedEnd(run *expiry, due func(mappedfile.SegmentInfo, int64) service.Urgency) int64 {
	files, total := r.segments()
	return r.dueEnd(&expiry{step: run.step, due: func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		level := due(f, total)
		return level.When(level >= service.Aged)
	}}, files, total)
}

// logUnconsumed reports once which reader keeps old segments, and each time that the disk's limits take its messages.
func (r *Retainer) logUnconsumed(run *expiry) {
	if run.KeptFor != "" && run.KeptFor != r.keptFor {
		r.keptFor = run.KeptFor
		if run.keptForGroup { // its messages have waited for longer than MaxAge, or fill the store
			r.logger.Error("retention keeps old segments, because a group has not consumed them", "consumer", run.KeptFor)
		} else {
			r.logger.Warn("retention keeps old segments, because a copy or the backup has not fetched them", "consumer", run.KeptFor)
		}
	}
	if run.unconsumed == nil || len(run.Files) == 0 {
		return
	}
	start, _ := r.files.Log.Bounds()
	if first := run.unconsumed.get(); first.physical < start && first.consumer != "" {
		r.logger.Error("unconsumed messages deleted to stay within the limits", "consumer", first.consumer)
	}
}
