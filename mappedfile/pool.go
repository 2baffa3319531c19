package mappedfile

import (
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// pool keeps the number of its handles within a limit. A handle can be in several pools.
type pool struct {
	ofDescriptors bool // all open files of package osfs take from the limit; constant

	mu    sync.Mutex
	max   int
	hand  *seat // a ring of all seats; the hand points at the next candidate
	count int
	over  atomic.Bool // unreleased views keep the count above the limit; stored under mu
}

// seat is the place of a handle in a pool.
type seat struct {
	pool       *pool // constant
	h          *handle
	prev, next *seat
}

// limit returns how many handles may stay. Other uses leave them at least a quarter. The caller holds mu.
func (p *pool) limit() int { return max(p.max-p.others(), p.max/4, 1) }

// others returns how much of the limit is taken by anything but the handles. The caller holds mu.
func (p *pool) others() int {
	if !p.ofDescriptors {
		return 0
	}
	return max(osfs.Descriptors()-p.count, 0)
}

// full reports whether another handle would evict one.
func (p *pool) full() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count >= p.limit()
}

// setMax changes the limit and applies it.
func (p *pool) setMax(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.max = n
	p.evict(p.limit())
}

// trim evicts the handles beyond the limit.
func (p *pool) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.evict(p.limit())
}

// minMapped is the floor for shrink. A shortage of descriptors may be temporary, and fewer files make a store slow.
const minMapped = 64

// shrink unmaps a quarter of the segments and lowers the limit. It reports whether it unmapped any.
func (p *pool) shrink() (freed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := p.count * 3 / 4
	p.max = min(p.max, max(left, minMapped)+p.others())
	return p.evict(left)
}

// take adds h, which is in use, to the seat's pool, and evicts other handles beyond the limit.
func (s *seat) take(h *handle) {
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	s.h = h
	if p.hand == nil {
		s.prev, s.next = s, s
		p.hand = s
	} else {
		s.prev, s.next = p.hand.prev, p.hand
		s.prev.next, s.next.prev = s, s
	}
	p.count++
	p.evict(p.limit())
}

// evict unmaps segments down to the given count, and reports whether it unmapped any. The caller holds mu; evict unlocks it temporarily.
func (p *pool) evict(most int) (freed bool) {
	// Two rounds are enough, because the first clears the used marks.
	for tries := 2 * p.count; p.count > most && tries > 0; tries-- {
		h := p.hand.h
		p.hand = p.hand.next
		if h.used.Swap(false) || h.refs.Load() != 1 {
			continue
		}
		if h.seg.h.CompareAndSwap(h, nil) { // now the segment's own reference is ours to drop
			p.mu.Unlock()
			h.release()
			p.mu.Lock()
			freed = true
		}
	}
	p.over.Store(p.count > p.limit())
	return freed
}

// leave removes a handle from the seat's pool after it was unmapped.
func (s *seat) leave() {
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hand == s {
		p.hand = s.next
	}
	if s.next == s {
		p.hand = nil
	}
	s.prev.next, s.next.prev = s.next, s.prev
	s.prev, s.next = nil, nil
	p.count--
	p.over.Store(p.count > p.limit())
}
