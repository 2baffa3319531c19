package repair

import (
	"context"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/redolog"
)

// unitRange is a run of units in one file.
type unitRange struct {
	file     string
	from, to int64 // bytes
}

// staleUnits collects the stale units of one queue since its last good unit.
type staleUnits struct {
	plan *plan
	unit int64 // bytes
	why  string
	// fill replaces a stale unit that good ones follow. If fill is nil, the unit stays.
	fill    []byte
	pending []unitRange
}

// add notes a unit.
func (t *staleUnits) add(file string, offset int64, stale, message bool) {
	n := len(t.pending)
	switch {
	case !stale && message:
		t.replaceWithFillers()
	case !stale:
		// A filler among stale units is dropped with them.
	case n > 0 && t.pending[n-1].file == file && t.pending[n-1].to == offset:
		t.pending[n-1].to += t.unit
		return
	}
	if stale {
		t.pending = append(t.pending, unitRange{file, offset, offset + t.unit})
	}
}

// replaceWithFillers turns the collected units into fillers, because a good unit follows.
func (t *staleUnits) replaceWithFillers() {
	for _, s := range t.pending {
		if t.fill == nil {
			continue
		}
		b := make([]byte, 0, s.to-s.from)
		for at := s.from; at < s.to; at += t.unit {
			b = append(b, t.fill...)
		}
		t.plan.steps = append(t.plan.steps, Step{Op: Patch, File: s.file, Offset: s.from, Length: s.to - s.from, content: b, Why: t.why + "; fillers, because good units follow"})
	}
	t.pending = t.pending[:0]
}

// zeroTail zeroes the collected units at the end of the queue.
func (t *staleUnits) zeroTail() {
	for i := 0; i < len(t.pending); {
		s := t.pending[i]
		for ; i < len(t.pending) && t.pending[i].file == s.file; i++ {
			s.to = t.pending[i].to
		}
		t.plan.steps = append(t.plan.steps, Step{Op: Patch, File: s.file, Offset: s.from, Length: s.to - s.from, Why: t.why})
	}
	t.pending = t.pending[:0]
}

// cutQueues drops the queue units that point at or past a physical offset.
func (p *plan) cutQueues(ctx context.Context, at int64) error {
	var t *staleUnits
	topic, id := "", int32(-1)
	for u, err := range p.dir.Queues(ctx, inspect.QueueFilter{}, func(inspect.Finding) {}) {
		if err != nil {
			return err
		}
		if t == nil || u.Topic != topic || u.QueueID != id || (u.Batch != nil) != (t.fill == nil) {
			if t != nil {
				t.zeroTail()
			}
			topic, id = u.Topic, u.QueueID
			t = &staleUnits{plan: p, unit: consumequeue.UnitSize, why: "the records are not in the log", fill: consumequeue.Filler().AppendTo(nil)}
			if u.Batch != nil {
				t.unit, t.fill = consumequeue.BatchUnitSize, nil
			}
		}
		t.add(u.File, u.Offset, !u.IsFiller() && u.Valid() && u.PhysicalOffset >= at, !u.IsFiller())
	}
	if t != nil {
		t.zeroTail()
	}
	return ctx.Err()
}

// cutRedo drops the trailing redo units that point at or past a physical offset.
func (p *plan) cutRedo(ctx context.Context, at int64) error {
	t := &staleUnits{plan: p, unit: redolog.UnitSize, why: "the records are not in the log"}
	for u, err := range p.dir.RedoLog(ctx, func(inspect.Finding) {}) {
		if err != nil {
			return err
		}
		t.add(u.File, u.Offset, u.PhysicalOffset >= at, true)
	}
	t.zeroTail()
	return ctx.Err()
}

// Drop removes the queue units and the trailing redo units that point past the end of the commit log. A stale queue
// unit between good ones becomes a filler.
func (r *Repair) Drop(ctx context.Context) (*Journal, error) {
	if err := r.checkPlain(); err != nil {
		return nil, err
	}
	stats := &inspect.CheckStats{}
	for _, err := range r.dir.Check(ctx, inspect.CheckOptions{Stats: stats}) {
		if err != nil {
			return nil, err
		}
	}
	p := &plan{Repair: r}
	if err := p.cutQueues(ctx, stats.LogEnd); err != nil {
		return nil, err
	}
	if err := p.cutRedo(ctx, stats.LogEnd); err != nil {
		return nil, err
	}
	return r.run(ctx, "drop", nextCheck, p.steps)
}
