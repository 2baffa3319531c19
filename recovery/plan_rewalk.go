package recovery

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// walkAroundBatch walks to the end of the log. If an unfinished batch ends it, a second walk stops at the head and is
// returned. The first walk shows whether the log is damaged or too short. The second shows what stays.
func (p *planner) walkAroundBatch(ctx context.Context) (*walk, error) {
	for {
		p.d.batch = nil
		if err := p.walkEnough(ctx); err != nil {
			return nil, err
		}
		b, err := p.log.findUnfinished()
		if b == nil {
			return nil, err
		}
		whole, start := p.w, p.d.Start
		// The second walk must see the record before the head.
		if from := max(p.d.LogStart, b.Start-1-(b.Start-1)%p.Log.SegmentSize()); from < start {
			p.d.Start, p.d.Reason = from, "last segment that begins before an unfinished batch"
		}
		p.d.batch, whole.caches = b, nil
		if err := p.walkEnough(ctx); err != nil {
			return nil, err
		}
		if kept := p.w; kept.end == b.Start {
			whole.damaged, whole.hidden, whole.zeroed = kept.damaged, kept.hidden, kept.zeroed
			p.w = whole
			return kept, nil
		}
		if p.d.Start == start {
			return nil, fmt.Errorf("%s: the log changed at %d while it was read; try again", derive.CommitLogDir, p.w.end)
		}
		// The earlier start has revealed damage, so the log ends elsewhere.
	}
}

// walkEnough walks from the decision's start, which it moves back each time a structure needs older records.
func (p *planner) walkEnough(ctx context.Context) error {
	for {
		if err := p.walkOnce(ctx); err != nil {
			return err
		}
		if p.log.markBlanks() {
			continue
		}
		p.queues.findRecreated()
		if p.queues.reviseDeleted() {
			continue
		}
		need, err := p.requiredStart(ctx)
		if err != nil || need.offset >= p.d.Start {
			return err
		}
		p.d.Start, p.d.Reason, p.d.early = need.offset, need.reason, true
	}
}

// walkOnce replaces the walk with one that begins at the decision's start.
func (p *planner) walkOnce(ctx context.Context) error {
	p.w = newWalk(p.Log, p.rules())
	p.log.prepareWalk()
	p.queues.prepareWalk()
	p.index.prepareWalk()
	if p.replay && p.Tx == nil { // the state table needs more than digests
		p.w.budget = newCacheBudget(p.Index, p.opts.ReplayMemory)
	}
	if p.opts.Progress != nil {
		_, end := p.Log.Bounds()
		p.w.progress = func(done int64) { p.opts.Progress("check", done, end-p.d.Start) }
	}
	err := p.w.run(ctx, p.d.Start)
	if p.w.redo != nil {
		p.w.redo.acceptGaps(p.w.end)
		p.w.redo.stop()
	}
	return err
}

// requiredStart returns where a replay must begin to complete every structure. That is not after the start of the walk.
func (p *planner) requiredStart(ctx context.Context) (*neededStart, error) {
	need := &neededStart{offset: p.d.Start, logStart: p.d.LogStart}
	if p.d.Start <= p.d.LogStart {
		return need, nil
	}
	p.log.lowerStart(need)
	if err := p.queues.lowerStart(ctx, need); err != nil {
		return nil, err
	}
	p.index.lowerStart(need)
	need.lower(p.queues.resolveDoubts(ctx, need.offset)) // last, because it may read the log before that offset
	return need, ctx.Err()
}

// neededStart is the lowest physical offset that a planner has asked for, with its reason.
type neededStart struct {
	offset   int64
	reason   string
	logStart int64
}

func (n *neededStart) lower(offset int64, reason string) {
	offset = max(offset, n.logStart)
	if offset < n.offset {
		n.offset, n.reason = offset, reason
	}
}
