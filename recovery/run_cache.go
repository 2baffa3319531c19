package recovery

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// A recovery needs two passes over the log. The walk must end before anything changes, and only then can the replay write.
// Decoding each record in both would do that work twice, the second time on one processor. So the walk, which runs on all
// processors, leaves a digest of each record, and the replay applies the digests through the sinks' own code.
//
// The dispatcher decodes records again only where the cache ends: when Options.ReplayMemory is used up, or at a unit that
// the replay must judge itself. It decodes them all if damage was skipped, or if the store has a state table.
// The index saves work too: after a crash it stays up to the last checkpoint, and gets only the later keys (proveIndex).

const (
	chunkDigests = 4096 // a chunk is full at this many digests, or at chunkHashes hashes
	chunkHashes  = 16384
	digestBytes  = 56 // in memory
	hashBytes    = 4
	spanBytes    = 160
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
func (k *segmentCache) addQueue(sp *span) {
	if !k.full {
		k.queues = append(k.queues, sp)
		k.left.Add(-spanBytes)
	}
}

// addUnit adds a unit of the record.
func (k *segmentCache) addUnit(sp *span, at derive.Placement) {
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
func (k *segmentCache) endRecord(r *commitlog.Record, x *derive.Derived) {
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
		k.cur.hashes = k.index.AppendHashes(k.cur.hashes, x.IndexKeys(r))
		d.keys = uint16(len(k.cur.hashes) - before)
	}
}

// parallelDigests is the number of digests that justifies a second goroutine. Smaller replays run in a fixed order.
const parallelDigests = 8192

// replayCached applies the cached digests to queues and index and moves the dispatcher past them.
func (r *runner) replayCached(ctx context.Context, live *Dispatcher, queues *queueSink) error {
	all := r.d.caches
	r.d.caches = nil
	if len(r.d.damaged) > 0 { // filler records were added after the walk
		return nil
	}
	if i := slices.IndexFunc(all, func(k *segmentCache) bool { return k.full }); i >= 0 {
		all = all[:i+1] // the dispatcher decodes the records after the first incomplete cache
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
		all[i] = nil
	}
	return nil
}

// queueCached adds the cached units to their queues and counts the records.
func (r *runner) queueCached(ctx context.Context, all []*segmentCache, live *Dispatcher, queues *queueSink) error {
	for i, k := range all {
		runs := slices.Repeat([]cachedRun{{ahead: min(readAhead, allReadAhead/int64(len(k.queues)+1))}}, len(k.queues))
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
			if err := runs[i].Flush(); err != nil {
				return fmt.Errorf("%s: %w", queues.Name(), err)
			}
		}
		all[i] = nil
	}
	return nil
}

// Limits for writing units in runs.
const (
	longestRun = 128  // units per write
	maxRuns    = 4096 // queues per segment that buffer units
	settleRuns = 64   // runs after which a queue is worth its own sync
)

// Limits for reading units ahead.
const (
	readAhead    = 1 << 10 // of one queue
	allReadAhead = 1 << 21 // of all queues
)

// cachedRun buffers the cached units of one queue in one segment.
type cachedRun struct {
	derive.UnitRun
	settled int // value of runs at the last Settle

	ahead      int64  // the most units that are read ahead
	stored     []byte // units that were read ahead from the queue
	storedFrom int64  // queue offset of the first of them
}

// isStored reports whether the queue already has exactly this unit, as it mostly does. It reads ahead up to the queue
// offset last, so that the queue's file is neither mapped nor opened for each unit.
func (u *cachedRun) isStored(p *derive.Placement, last int64) bool {
	if len(u.stored) == 0 || u.storedFrom != p.QueueOffset {
		_, end := u.Queue.Bounds()
		n := min(end, last+1, p.QueueOffset+u.ahead) - p.QueueOffset
		u.stored = nil
		if n <= 0 {
			return false
		}
		if n == 1 { // mostly the last unit, which the queue remembers
			have, err := u.Queue.Peek(p.QueueOffset)
			return err == nil && have == p.Unit
		}
		b := make([]byte, n*consumequeue.UnitSize)
		if u.Queue.ReadRaw(p.QueueOffset, b) != nil {
			return false
		}
		u.stored = b
	}
	have, _ := consumequeue.Decode(u.stored) // it holds whole units
	u.stored, u.storedFrom = u.stored[consumequeue.UnitSize:], p.QueueOffset+1
	return have == p.Unit
}

func (u *cachedRun) put(s *queueSink, d *digest, sp *span) error {
	p := derive.Placement{Topic: sp.topic, QueueID: sp.id, QueueOffset: d.queueOffset, Unit: d.unit}
	if u.Queue == nil {
		q, err := s.find(p)
		if q == nil {
			return err
		}
		u.Queue = q
	}
	if u.isStored(&p, sp.last) {
		return nil
	}
	long := longestRun
	if sp.number >= maxRuns {
		long = 0
	}
	if err := s.putInRun(&u.UnitRun, p, !d.extra, long); err != nil {
		return err
	}
	if u.Runs-u.settled < settleRuns {
		return nil
	}
	u.settled = u.Runs
	return u.Queue.Settle()
}
