package repair

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/redolog"
)

// cutQueues drops the queue units that point at or past a physical offset.
func (p *plan) cutQueues(ctx context.Context, at int64) error {
	return p.removeUnits(ctx, loss{logEnd: at, why: notInLog, covers: func(physical int64) bool { return physical >= at }})
}

const notInLog = "the records are not in the log"

// cutRedo drops the trailing redo units that point at or past a physical offset.
func (p *plan) cutRedo(ctx context.Context, at int64) error {
	var stale unitRuns
	for u, err := range transactions.RedoLog(ctx, p.dir, finding.Ignore) {
		if err != nil {
			return err
		}
		if u.PhysicalOffset < at {
			stale = stale[:0]
			continue
		}
		stale.add(u.File, u.Offset, redolog.UnitSize, 0)
	}
	for _, r := range stale {
		p.steps = append(p.steps, Step{Op: Patch, File: r.file, Offset: r.from, Length: r.to - r.from, Why: notInLog})
	}
	return ctx.Err()
}

// Drop removes the queue units and the trailing redo units that point past the end of the commit log. A stale queue
// unit between good ones becomes a filler. It also drops the units of the timer log that do not point to their timer.
func (r *Repair) Drop(ctx context.Context) (*Journal, error) {
	p, err := r.planByLog(ctx)
	if err != nil {
		return nil, err
	}
	stats := &check.Stats{}
	p.checked = &stats.Loss
	type place struct {
		file   string
		offset int64
	}
	stray := make(map[place]bool)
	for f, err := range check.Run(ctx, r.dir, check.Options{Stats: stats, Max: -1}) {
		if err != nil {
			return nil, err
		}
		if f.Kind == finding.StrayTimer {
			stray[place{f.File, f.Offset}] = true
		}
	}
	if err := p.cutQueues(ctx, stats.LogEnd); err != nil {
		return nil, err
	}
	if err := p.cutRedo(ctx, stats.LogEnd); err != nil {
		return nil, err
	}
	p.lowerTimerOffset()
	if err := p.dropTimerUnits(ctx, func(file string, offset, _ int64) bool { return stray[place{file, offset}] }); err != nil {
		return nil, err
	}
	p.dropTimerCache()
	return p.run(ctx, "drop", nextCheck)
}
