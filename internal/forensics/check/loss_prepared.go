package check

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/txstate"
)

// countPrepared counts the destroyed messages of open 3.1 transactions. No queue has a unit for a prepared message or a rollback, so
// the redo log and the state table must tell what the damage held. The prepared message of an ended transaction is no loss.
func (c *checker) countPrepared(ctx context.Context) error {
	damage := c.log.coverage()
	if len(damage.ranges) == 0 && !c.out.hasFault(finding.RedoBeyond, finding.Orphan) {
		return nil
	}
	open := map[int64]bool{} // by the physical offsets of the destroyed records
	note := func(at int64, size int32, isOpen bool) {
		inDamage := len(damage.between(at, at+1)) > 0
		if !inDamage && at < c.stats.LogEnd {
			return
		}
		if record, _ := c.log.recordAt(at); record != nil { // a running broker has written it since the scan
			return
		}
		wasOpen, isKnown := open[at]
		if !isKnown && len(open) >= finding.MaxKept {
			c.loss.overflow = true
			return
		}
		open[at] = isOpen && (wasOpen || !isKnown)
		if !damage.counted[at] && len(damage.counted) < maxCounted {
			damage.add(at, size)
		}
	}
	// The scan has reported what cannot be read.
	for u := range finding.Readable(ctx, "", transactions.RedoLog(ctx, c.dir, finding.Ignore), finding.Ignore) {
		note(u.PhysicalOffset, u.Size, u.Prepares())
		if prepared, ends := u.Resolves(); ends && open[prepared] {
			open[prepared] = false
		}
	}
	for s := range finding.Readable(ctx, "", transactions.StateTable(ctx, c.dir, finding.Ignore), finding.Ignore) {
		note(s.CommitOffset, s.Size, s.State == txstate.Prepared)
	}
	maps.DeleteFunc(open, func(_ int64, isOpen bool) bool { return !isOpen })
	c.stats.Loss.Prepared = slices.Sorted(maps.Keys(open))
	return ctx.Err()
}
