package repair

import (
	"context"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// keepEnds saves the next offset of each queue that ends later in the store than in the rebuild, so that no offset is used twice.
// It ignores what it cannot read of the store's queues, because a swap is the remedy for those.
func (p *plan) keepEnds(ctx context.Context, made mappedfile.FS, part inspect.RebuiltPart) error {
	rebuilt, err := inspect.Open(readfs.Of(made))
	if err != nil {
		return err
	}
	segs, _, err := p.dir.Segments(func(inspect.Finding) {})
	if err != nil || len(segs) == 0 {
		return err
	}
	filter, logEnd := inspect.QueueFilter{Topic: part.Topic, Queue: part.Queue}, segs[len(segs)-1].Start
	last := map[string]inspect.QueueUnit{} // of each rebuilt queue
	for u, err := range lastUnits(rebuilt.Queues(ctx, filter, func(inspect.Finding) {})) {
		if err != nil {
			return err
		}
		last[config.IdleKey(u.Topic, u.QueueID)] = u
		logEnd = max(logEnd, u.End())
	}
	next := config.IdleQueues{}
	keep := func(key string, end int64) {
		if have, ok := last[key]; !ok || end > have.Index+1 {
			next[key] = max(next[key], end)
		}
	}
	var of, have inspect.QueueUnit
	unsure := map[string]inspect.QueueUnit{} // the last unit of a queue whose record is lost, unless the unit is stale
	for u, err := range p.dir.Queues(ctx, filter, func(inspect.Finding) {}) {
		if u.Topic != of.Topic || u.QueueID != of.QueueID {
			of, have = u, last[config.IdleKey(u.Topic, u.QueueID)]
		}
		// Units past the end of the log are left over from a cut, and those out of order belong to another queue.
		key := config.IdleKey(u.Topic, u.QueueID)
		usable := err == nil && u.Batch == nil && u.Valid() && u.Unit != consumequeue.Filler()
		switch {
		case !usable || u.Index < have.Index:
		case u.IsFiller():
			keep(key, u.Index+1)
		case have.PhysicalOffset <= u.PhysicalOffset && u.PhysicalOffset < logEnd && u.Unit != have.Unit:
			unsure[key] = u
		}
	}
	for key, u := range unsure {
		stale, err := p.liesInRecord(ctx, segs, u.PhysicalOffset)
		if err != nil {
			return err
		}
		if !stale {
			keep(key, u.Index+1)
		}
	}
	for _, l := range p.lost {
		keep(config.IdleKey(l.Topic, l.QueueID), l.To+1)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return p.keepNextOffsets(next, nil)
}

// liesInRecord reports whether a sound message covers a physical offset. The log has then grown past a unit from before a cut.
func (p *plan) liesInRecord(ctx context.Context, segs []inspect.Segment, physical int64) (bool, error) {
	i := slices.IndexFunc(segs, func(s inspect.Segment) bool { return s.Start <= physical && physical < s.End() })
	if i < 0 {
		return false, nil
	}
	for r, err := range p.dir.Log(ctx, inspect.LogRange{From: segs[i].Start, To: physical + 1}, func(inspect.Finding) {}) {
		if err != nil || physical < r.PhysicalOffset+int64(r.Size) {
			return r.Damaged == "" && !derive.StandsForLoss(&r.Record), err
		}
	}
	return false, nil
}

// lastUnits yields the last unit of each queue, and the errors.
func lastUnits(all iter.Seq2[inspect.QueueUnit, error]) iter.Seq2[inspect.QueueUnit, error] {
	return func(yield func(inspect.QueueUnit, error) bool) {
		var last inspect.QueueUnit
		for u, err := range all {
			if err != nil {
				yield(u, err)
				return
			}
			nextQueue := u.Topic != last.Topic || u.QueueID != last.QueueID
			if last.Topic != "" && nextQueue && !yield(last, nil) {
				return
			}
			last = u
		}
		if last.Topic != "" {
			yield(last, nil)
		}
	}
}
