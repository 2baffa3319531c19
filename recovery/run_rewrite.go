package recovery

import (
	"context"
	"path"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
)

// syncAll makes everything durable that recovery has read or written.
//
// A sync alone is not enough after an unclean stop. If a sync failed earlier, its pages can still be read, but no later
// sync writes them. So syncAll first writes again whatever no checkpoint covers. The state table needs nothing, because
// an unclean stop rebuilds it in new files.
func (r *runner) syncAll(ctx context.Context, live *Dispatcher) error {
	if r.Unclean && !r.cacheIsNew() {
		from := r.syncedUpTo()
		if err := rewriteSegments(ctx, r.FS, r.Log.Queue().Segments(), from, r.d.LogEnd); err != nil {
			return err
		}
		if r.checkpointWithdrawn() {
			from = 0
		}
		if err := r.rewriteQueues(ctx, from); err != nil {
			return err
		}
		if err := r.rewriteRedo(ctx, from); err != nil {
			return err
		}
		if err := r.rewriteIndex(from); err != nil {
			return err
		}
	}
	if err := mappedfile.SyncAll(r.FS); err != nil {
		return err
	}
	return live.Sync(ctx)
}

// checkpointWithdrawn reports whether the checkpoint vouches for no derived file. An earlier recovery or truncation may
// then have changed any of them.
func (p *Parts) checkpointWithdrawn() bool {
	return p.Checkpoint.Physic == 0 && p.Checkpoint.Logics == 0
}

// cacheIsNew reports whether the system has restarted since the store was last written.
func (r *runner) cacheIsNew() bool {
	return r.Hint != nil && !r.Hint.SameBoot && mappedfile.BootID(r.FS) != "" && !r.checkpointWithdrawn()
}

// syncedUpTo returns the physical offset before which the log was synced.
func (r *runner) syncedUpTo() int64 {
	segments := r.Log.Queue().Segments()
	p := &logPlanner{planning: &planning{Parts: r.Parts, opts: r.opts}}
	var from int64
	switch {
	case r.Hint != nil:
		from = r.Hint.Dispatched
	case len(segments) == 0:
	case r.checkpointWithdrawn(): // nothing is known, and the whole log may be very long
		from, _ = p.verifyStart(segments)
	default:
		from, _ = p.checkpointStart(segments)
	}
	return from
}

// rewriteSegments writes the bytes [from, to) of a sequence of segments again.
func rewriteSegments(ctx context.Context, fsys mappedfile.FS, segments []mappedfile.SegmentInfo, from, to int64) error {
	for _, s := range segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := mappedfile.Rewrite(fsys, s.Name, max(from-s.Start, 0), min(to-s.Start, s.Length)); err != nil {
			return err
		}
	}
	return nil
}

// rewriteQueues writes the kept units of the records from a physical offset on again.
func (r *runner) rewriteQueues(ctx context.Context, from int64) error {
	for _, pl := range r.d.queues {
		q := pl.queue
		if pl.end == 0 {
			continue
		}
		if last := q.MaxPhysical(); last > 0 && last <= from && !isFillerAt(q, pl.end-1) { // a filler may wait for its unit
			continue
		}
		first, err := q.MinFor(from)
		if err != nil {
			return err
		}
		if u, err := q.Peek(first - 1); err != nil || u.IsFiller() { // fillers are written with the unit after them
			first = 0
		}
		if err := rewriteSegments(ctx, r.FS, q.Segments(), first*consumequeue.UnitSize, pl.end*consumequeue.UnitSize); err != nil {
			return err
		}
	}
	return nil
}

func isFillerAt(q *consumequeue.Queue, at int64) bool {
	u, err := q.Peek(at)
	return err == nil && u.IsFiller()
}

// rewriteRedo writes the redo units of the records from a physical offset on again.
func (r *runner) rewriteRedo(ctx context.Context, from int64) error {
	if r.Tx == nil {
		return nil
	}
	first := int64(0)
	if r.Hint != nil && from > 0 {
		first = r.Hint.RedoEnd
	}
	_, end := r.Tx.Redo.Bounds()
	return rewriteSegments(ctx, r.FS, r.Tx.Redo.Segments(), first*redolog.UnitSize, end*redolog.UnitSize)
}

// rewriteIndex writes the kept index files again, as far as records from a physical offset on have changed them. Recovery
// has created the other files.
func (r *runner) rewriteIndex(from int64) error {
	if r.Index == nil {
		return nil
	}
	files := r.Index.Files()
	for _, f := range files[:min(r.d.indexKeep, len(files))] {
		if f.Header.EndOffset < from {
			continue
		}
		name, entries := path.Join(IndexDir, f.Name), index.HeaderSize+index.SlotSize*int64(f.Slots)
		first := int64(0)
		if r.Hint != nil && r.Hint.Index != nil && r.Hint.Index.File == f.Name && from > 0 {
			first = int64(r.Hint.Index.Header.IndexCount)
		}
		if err := mappedfile.Rewrite(r.FS, name, 0, entries); err != nil {
			return err
		}
		end := int64(f.Header.IndexCount)
		if err := mappedfile.Rewrite(r.FS, name, entries+first*index.EntrySize, entries+end*index.EntrySize); err != nil {
			return err
		}
	}
	return nil
}
