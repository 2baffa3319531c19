package recovery

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
)

// warnOfOtherEngine warns about the open transactions that the store's engine does not see.
func (p *planner) warnOfOtherEngine() {
	if p.Tx != nil {
		p.warnOfHalves()
		return
	}
	if open := p.openPrepared(); len(open) > 0 {
		first := slices.Min(slices.Collect(maps.Keys(open)))
		at := first % p.Log.SegmentSize()
		p.d.warn(Warning{Kind: KindOtherEngine, File: path.Join(CommitLogDir, mappedfile.SegmentName(first-at)), Offset: at, Text: fmt.Sprintf(
			"the log has %s of a state table, but this store uses half messages and never asks their producers; %s lists them",
			countOf(int64(len(open)), "open transaction", "open transactions"), remedy.Run("pending").TextFor(remedy.Store{}))})
	}
}

// openPrepared returns the physical offsets of the walked prepared records that no later record ends.
func (p *planner) openPrepared() map[int64]bool {
	open := map[int64]bool{}
	if len(p.w.prepared) == 0 {
		return open
	}
	from := p.w.prepared[0]
	for _, h := range append(slices.Clone(p.d.damaged), damagedRange{from: p.d.LogEnd, to: p.d.LogEnd}) {
		reader := p.Log.NewReader(from)
		for reader.Offset() < h.from {
			r, err := reader.Next()
			if err != nil || r == nil {
				break // the walk has reported the damage
			}
			_ = reader.Guard(func() error { // the replay reports a fault
				if u, ok := derive.Event(r); ok && u.TagsCode == redolog.Prepared {
					open[u.PhysicalOffset] = true
				} else if ok {
					delete(open, u.TagsCode)
				}
				return nil
			})
		}
		reader.Close()
		from = max(from, h.to)
	}
	return open
}

// warnOfHalves warns about the half messages that no check has passed, in a store with a state table.
func (p *planner) warnOfHalves() {
	sp := p.w.queues[names.Queue{Topic: names.HalfTopic}]
	if sp == nil {
		return
	}
	if open := sp.last + 1 - max(sp.first, p.Derive.ReadTo[names.HalfTopic][0]); open > 0 {
		p.d.warn(Warning{Kind: KindOtherEngine, File: path.Join(QueueDir, names.HalfTopic), Text: fmt.Sprintf(
			"%s may be open, but this store uses a state table and never asks their producers; %s lists the open ones",
			countOf(open, "half message", "half messages"), remedy.Run("pending").TextFor(remedy.Store{}))})
	}
}
