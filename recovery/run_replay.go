package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// replay feeds the sinks the records that they lack.
func (r *runner) replay(ctx context.Context) (*Dispatcher, error) {
	p := &planner{Parts: r.Parts, d: r.d}
	queues := newQueueSink(r.Queues, r.Derive, r.d.replayFrom, r.warn, func(q *consumequeue.Queue, at int64, u consumequeue.Unit) bool {
		return p.compareUnit(q, at, u) == unitRight
	})
	queues.ext = &derive.Extensions{FS: r.FS}
	queues.recreated = r.d.recreated
	sinks := []Sink{queues}
	if r.Tx != nil { // RocketMQ's order: queues, state table, redo log, index
		sinks = append(sinks, NewStateSink(r.Log, r.Tx.States, r.d.LogEnd, r.warn), NewRedoSink(r.Tx.Redo, r.d.replayFrom))
	}
	if r.Index != nil {
		sinks = append(sinks, NewIndexSink(r.Index, r.Derive, r.d.indexFrom))
	}
	live := NewDispatcher(r.Log, r.Derive, r.d.replayFrom, sinks...)
	if r.opts.Progress != nil {
		total := r.d.LogEnd - r.d.replayFrom
		live.OnProgress(func(at int64) { r.opts.Progress("replay", at-r.d.replayFrom, total) })
	}
	live.skipCRC(true) // the walk has checked them
	err := r.replayCached(ctx, live, queues)
	if err == nil {
		err = live.CatchUp(ctx)
	}
	live.skipCRC(false)
	if errors.Is(err, syscall.ENOSPC) && r.onlyReplays() {
		return live, r.postpone(ctx, live)
	}
	if err == nil {
		err = errors.Join(r.keepEnds(), r.fillVoids())
	}
	if err == nil && len(r.d.holes) > 0 {
		err = r.fillSkippedUnits()
	}
	r.d.Dispatched = live.Count()
	live.count = 0
	if err == nil && r.d.rebuildStates {
		err = RebuildStates(ctx, r.Log, r.Tx, r.warn)
	}
	if err == nil && !r.d.Trusted {
		err = r.syncAndCheckpoint(ctx, live)
	}
	if err != nil {
		live.Close()
		return nil, err
	}
	return live, nil
}

// onlyReplays reports whether the replay is all that queues and index need.
func (r *runner) onlyReplays() bool {
	needsMore := func(pl queuePlan) bool { return pl.keepEnd > 0 || len(pl.voids) > 0 }
	return len(r.d.holes) == 0 && !slices.ContainsFunc(r.d.queues, needsMore)
}

// postpone leaves the replay to the live dispatch because the disk is full. The store opens, so that old messages
// can be deleted. The checkpoint is not advanced, because the queues are incomplete.
func (r *runner) postpone(ctx context.Context, live *Dispatcher) error {
	if r.d.rebuildStates { // from the part of the redo log that is there; the live dispatch adds the rest
		if err := RebuildStates(ctx, r.Log, r.Tx, r.warn); err != nil {
			return err
		}
		for _, s := range live.sinks {
			if s, ok := s.(*stateSink); ok {
				s.from = live.Offset()
			}
		}
	}
	live.reader.SeekTo(r.d.replayFrom)
	live.last, live.count = -1, 0
	live.time.Store(0)
	return errors.Join(mappedfile.SyncAll(r.FS), live.Sync(ctx))
}

// syncAndCheckpoint makes the result durable and then writes the checkpoint.
func (r *runner) syncAndCheckpoint(ctx context.Context, live *Dispatcher) error {
	// The walk may have read pages that a killed process never synced.
	if err := mappedfile.SyncAll(r.FS); err != nil {
		return err
	}
	if err := live.Sync(ctx); err != nil {
		return err
	}
	c := r.Checkpoint
	if t := live.StoreTime(); t > 0 {
		c.Physic, c.Logics = t, t
	}
	if r.Index != nil {
		c.Index = r.Index.FullThrough()
	}
	switch err := WriteCheckpoint(r.FS, c, filePerm); {
	case err == nil:
		r.Checkpoint = c
	case !errors.Is(err, syscall.ENOSPC): // the store must open on a full disk; the old checkpoint claims nothing unsynced
		return err
	}
	return nil
}

// fillVoids turns the units that planVoids found into fillers, unless the replay has repaired them.
func (r *runner) fillVoids() error {
	for _, pl := range r.d.queues {
		for _, at := range pl.voids {
			u, err := pl.queue.Get(at)
			if err == nil && r.isVoid(u) {
				err = pl.queue.Set(at, consumequeue.Filler())
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// keepEnds extends rebuilt queues to their former ends, so that the offsets of lost records are not reused.
func (r *runner) keepEnds() error {
	for _, pl := range r.d.queues {
		if pl.keepEnd == 0 {
			continue
		}
		q, err := r.Queues.Ensure(pl.queue.Topic(), pl.queue.ID())
		if err != nil {
			return err
		}
		if _, end := q.Bounds(); end < pl.keepEnd {
			if err := q.Append(pl.keepEnd-1, consumequeue.Filler()); err != nil {
				return err
			}
		}
	}
	return nil
}

// fillSkippedUnits turns the units of skipped records into fillers.
func (r *runner) fillSkippedUnits() error {
	for _, l := range r.d.Lost {
		q := r.Queues.Lookup(l.Topic, l.QueueID)
		for at := l.From; at <= l.To; at++ {
			u, err := q.Get(at)
			if err != nil {
				return err
			}
			if !r.inHole(u.PhysicalOffset) {
				continue
			}
			if err := q.Set(at, consumequeue.Filler()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *runner) inHole(offset int64) bool {
	for _, h := range r.d.holes {
		if h.from <= offset && offset < h.to {
			return true
		}
	}
	return false
}

const (
	chunkDigests = 4096 // a chunk is full at this many digests, or at chunkHashes hashes
	chunkHashes  = 16384
	digestBytes  = 56 // in memory
	hashBytes    = 4
)

// cacheBudget is the memory that the caches of all segments share.
type cacheBudget struct {
	index *index.Index // nil: no index is kept
	left  atomic.Int64 // bytes; only decreases
}

func newCacheBudget(x *index.Index, budget int64) *cacheBudget {
	k := &cacheBudget{index: x}
	k.left.Store(budget)
	return k
}

// digest holds what queues and index need for one unit. The parallel walkers compute it, so the replay does not
// decode the record or hash its keys again.
type digest struct {
	unit        consumequeue.Unit
	queueOffset int64
	storeTime   int64
	queue       int32  // number of the span, -1: in no queue
	keys        uint16 // number of the record's hashes in the chunk; enough for 32 KiB of properties
	extra       bool   // a further unit of the previous record, neither indexed nor counted
}

// chunk is one allocation of a segment's cache.
type chunk struct {
	digests []digest
	hashes  []int32 // as the index stores them
}

// segmentCache holds the digests of a segment's records, from the first record until the budget ran out.
type segmentCache struct {
	*cacheBudget
	queues []*span
	chunks []chunk
	cur    *chunk
	first  int  // index in cur of the current record's first digest
	full   bool // later records are not cached
}

// startRecord starts a record.
func (k *segmentCache) startRecord(r *commitlog.Record) {
	if k.full || k.cacheBudget == nil {
		k.full = true
		return
	}
	if k.cur == nil || len(k.cur.digests) >= chunkDigests || len(k.cur.hashes) >= chunkHashes {
		// Also charge what the last chunk grew beyond its initial size.
		need := int64(chunkDigests * digestBytes)
		if k.cur != nil {
			need += int64(max(0, cap(k.cur.digests)-chunkDigests)*digestBytes + cap(k.cur.hashes)*hashBytes)
		}
		if k.left.Add(-need) < 0 {
			k.full = true
			return
		}
		k.chunks = append(k.chunks, chunk{digests: make([]digest, 0, chunkDigests)})
		k.cur = &k.chunks[len(k.chunks)-1]
	}
	k.first = len(k.cur.digests)
}

// addQueue registers the span with the next number.
func (k *segmentCache) addQueue(sp *span) { k.queues = append(k.queues, sp) }

// addUnit adds a unit of the record.
func (k *segmentCache) addUnit(sp *span, at Placement) {
	if k.full {
		return
	}
	again := len(k.cur.digests) > k.first
	k.cur.digests = append(k.cur.digests, digest{unit: at.Unit, queueOffset: at.QueueOffset, queue: sp.number, extra: again})
}

// stop drops the current record and ends caching.
func (k *segmentCache) stop() {
	if !k.full {
		k.cur.digests = k.cur.digests[:k.first]
		k.full = true
	}
}

// endRecord adds the store time and the key hashes of the record.
func (k *segmentCache) endRecord(r *commitlog.Record, unique, keys []byte) {
	if k.full {
		return
	}
	if len(k.cur.digests) == k.first {
		u := consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: r.Size}
		k.cur.digests = append(k.cur.digests, digest{unit: u, queue: -1})
	}
	d, before := &k.cur.digests[k.first], len(k.cur.hashes)
	d.storeTime = r.StoreTimestamp
	if k.index != nil {
		k.cur.hashes = k.index.AppendHashes(k.cur.hashes, index.Keys{Topic: r.Topic, UniqueKey: unique, Keys: keys})
		d.keys = uint16(len(k.cur.hashes) - before)
	}
}

// parallelDigests is the number of digests that justifies a second goroutine. Smaller replays run in a fixed order.
const parallelDigests = 8192

// replayCached applies the cached digests to queues and index and moves the dispatcher past them.
func (r *runner) replayCached(ctx context.Context, live *Dispatcher, queues *queueSink) error {
	all := r.d.caches
	r.d.caches = nil
	if len(r.d.holes) > 0 { // filler records were added after the walk
		return nil
	}
	digests := 0
	for _, k := range all {
		for _, c := range k.chunks {
			digests += len(c.digests)
		}
	}
	if digests < parallelDigests {
		if err := r.indexCached(ctx, slices.Clone(all)); err != nil {
			return err
		}
		return r.queueCached(ctx, all, live, queues)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	indexed := make(chan struct{})
	go func(all []*segmentCache) {
		defer close(indexed)
		if err := r.indexCached(ctx, all); err != nil {
			cancel(err)
		}
	}(slices.Clone(all)) // each side drops its references as it goes
	if err := r.queueCached(ctx, all, live, queues); err != nil {
		cancel(err)
	}
	<-indexed
	return context.Cause(ctx)
}

// indexCached adds the cached keys to the index.
func (r *runner) indexCached(ctx context.Context, all []*segmentCache) error {
	if r.Index == nil {
		return nil
	}
	var records []index.Hashed
	for i, k := range all {
		for _, c := range k.chunks {
			if err := ctx.Err(); err != nil {
				return err
			}
			records = records[:0]
			hashes := c.hashes
			for i := range c.digests {
				d := &c.digests[i]
				if !d.extra && d.unit.PhysicalOffset >= r.d.indexFrom {
					records = append(records, index.Hashed{Hashes: hashes[:d.keys], PhysicalOffset: d.unit.PhysicalOffset, StoreTimestamp: d.storeTime})
				}
				hashes = hashes[d.keys:]
			}
			if err := r.Index.PutRun(records); err != nil {
				return fmt.Errorf("index: records from %d on: %w", c.digests[0].unit.PhysicalOffset, err)
			}
		}
		if all[i] = nil; k.full {
			return nil
		}
	}
	return nil
}

// queueCached adds the cached units to their queues and counts the records.
func (r *runner) queueCached(ctx context.Context, all []*segmentCache, live *Dispatcher, queues *queueSink) error {
	for i, k := range all {
		runs := make([]cachedRun, len(k.queues))
		for _, c := range k.chunks {
			for i := range c.digests {
				d := &c.digests[i]
				if d.queue >= 0 {
					if err := runs[d.queue].put(queues, d, k.queues[d.queue]); err != nil {
						return fmt.Errorf("%s: record at %d: %w", queues.Name(), d.unit.PhysicalOffset, err)
					}
				}
				if d.extra {
					continue
				}
				live.reader.SeekTo(d.unit.End())
				if err := live.advance(ctx, 1, d.unit.PhysicalOffset, d.storeTime); err != nil {
					return err
				}
			}
		}
		for i := range runs {
			if err := runs[i].flush(); err != nil {
				return fmt.Errorf("%s: %w", queues.Name(), err)
			}
		}
		if all[i] = nil; k.full {
			return nil
		}
	}
	return nil
}

// Limits for writing units in runs.
const (
	longestRun = 128  // units per write
	maxRuns    = 4096 // queues per segment that buffer units
	settleRuns = 64   // runs after which a queue is worth its own sync
)

// cachedRun buffers the cached units of one queue in one segment.
type cachedRun struct {
	unitRun
	settled int // value of runs at the last Settle
}

func (u *cachedRun) put(s *queueSink, d *digest, sp *span) error {
	p := Placement{Topic: sp.topic, QueueID: sp.id, QueueOffset: d.queueOffset, Unit: d.unit}
	if u.queue == nil {
		q, err := s.find(p)
		if q == nil {
			return err
		}
		u.queue = q
	}
	long := longestRun
	if sp.number >= maxRuns {
		long = 0
	}
	if err := u.unitRun.put(s, p, long); err != nil {
		return err
	}
	if u.runs-u.settled < settleRuns {
		return nil
	}
	u.settled = u.runs
	return u.queue.Settle()
}
