package mappedfile

import (
	"sync"
	"sync/atomic"
)

// Budget limits the mapped segments, and thus the open files, of many queues. It is safe for concurrent use.
//
// At the limit, the least recently used segments are unmapped and closed (second-chance eviction). Segments with
// unreleased views stay mapped, even beyond the limit. An evicted dirty segment is reopened for its sync.
type Budget struct {
	mu     sync.Mutex
	max    int
	logged bool    // the lowered limit has been logged
	hand   *handle // a ring of all open handles; the hand points at the next candidate
	count  int
	bytes  int64
	over   atomic.Bool // unreleased views keep the count above the limit; stored under mu

	detached *Budget // for further mappings that keep no descriptor, or nil; constant

	settling atomic.Int32 // goroutines of Queue.settleSoon
}

// NewBudget returns a budget of maxMapped segments, at least 1.
func NewBudget(maxMapped int) *Budget { return &Budget{max: max(maxMapped, 1)} }

// Stats returns the number of mapped segments and their total length in bytes.
func (b *Budget) Stats() (mapped int, bytes int64) {
	if b.detached != nil {
		mapped, bytes = b.detached.Stats()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return mapped + b.count, bytes + b.bytes
}

// full reports whether another mapping would evict one.
func (b *Budget) full() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.count >= b.max
}

// minMapped is the floor for shrink. A shortage of descriptors may be temporary, and fewer files make a store slow.
const minMapped = 64

// shrink unmaps a quarter of the segments and lowers the limit. It reports whether it unmapped any, and whether this is
// the first reduction.
func (b *Budget) shrink() (freed, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.count
	left := before * 3 / 4
	b.max = min(b.max, max(left, minMapped))
	b.evict(left)
	first, b.logged = !b.logged, true
	return b.count < before, first
}

// add registers h, which is in use, and evicts other handles beyond the limit.
func (b *Budget) add(h *handle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hand == nil {
		h.prev, h.next = h, h
		b.hand = h
	} else {
		h.prev, h.next = b.hand.prev, b.hand
		h.prev.next, h.next.prev = h, h
	}
	b.count++
	b.bytes += int64(len(h.bytes))
	b.evict(b.max)
}

// released runs when a handle becomes idle. It retries evictions that views had blocked.
func (b *Budget) released() {
	if !b.over.Load() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.evict(b.max)
}

// evict unmaps segments down to the given count. The caller holds mu; evict unlocks it temporarily.
func (b *Budget) evict(most int) {
	// Two rounds are enough, because the first clears the used marks.
	for tries := 2 * b.count; b.count > most && tries > 0; tries-- {
		v := b.hand
		b.hand = v.next
		if v.used.Swap(false) || v.refs.Load() != 1 {
			continue
		}
		if v.seg.h.CompareAndSwap(v, nil) { // now the segment's own reference is ours to drop
			b.mu.Unlock()
			v.seg.q.evicted.Add(1)
			v.release()
			b.mu.Lock()
		}
	}
	b.over.Store(b.count > b.max)
}

// remove unregisters h after it was unmapped.
func (b *Budget) remove(h *handle) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hand == h {
		b.hand = h.next
	}
	if h.next == h {
		b.hand = nil
	}
	h.prev.next, h.next.prev = h.next, h.prev
	h.prev, h.next = nil, nil
	b.count--
	b.bytes -= int64(len(h.bytes))
	b.over.Store(b.count > b.max)
}
