package mappedfile

import "sync/atomic"

// Budget limits the mapped segments, and thus the open files, of many queues. It is safe for concurrent use.
//
// At the limit, the least recently used segments are unmapped and closed (second-chance eviction). Segments with
// unreleased views stay mapped, even beyond the limit. An evicted dirty segment is reopened for its sync.
type Budget struct {
	own     pool
	process *processPools // shared with other budgets, or nil; constant

	logged   atomic.Bool  // a low limit has been logged
	settling atomic.Int32 // goroutines of Queue.settleSoon
}

// NewBudget returns a budget of maxMapped segments, at least 1.
func NewBudget(maxMapped int) *Budget { return &Budget{own: pool{max: max(maxMapped, 1)}} }

// Mapped returns the number of mapped segments.
func (b *Budget) Mapped() int {
	b.own.mu.Lock()
	defer b.own.mu.Unlock()
	return b.own.count
}

// wouldEvict reports whether the queue's next mapping would end another.
func (q *Queue) wouldEvict() bool {
	b := q.opts.Budget
	if b == nil {
		return false
	}
	switch p := b.process; {
	case b.own.full():
		return true
	case p == nil:
		return false
	case p.mappings.full():
		return true
	default:
		needsDescriptor := !q.mayDetach()
		return needsDescriptor && p.files.full()
	}
}

// choosePools names the pools that will count a new handle. Once the descriptors are used up, one of many queues gets a mapping without one.
func (h *handle) choosePools() {
	q := h.seg.q
	b := q.opts.Budget
	if b == nil {
		return
	}
	p := b.process
	switch {
	case p == nil:
		h.seats = []seat{{pool: &b.own}}
	case q.mayDetach() && p.files.full():
		h.detach()
		p.files.trim() // other files may have been opened since its last handle
		h.seats = []seat{{pool: &b.own}, {pool: &p.mappings}}
	default:
		h.seats = []seat{{pool: &b.own}, {pool: &p.mappings}, {pool: &p.files}}
	}
}
