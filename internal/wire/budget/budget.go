// Package budget bounds what the connections of a server hold together. A full pool evicts a holder instead of refusing the
// newcomer, so nobody can keep others out by filling it.
package budget

import (
	"cmp"
	"sync"

	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// What the strangers on one port may hold together. A stranger is a connection that has not signed in.
const (
	StrangerConns = 2048
	StrangerBytes = 64 << 20
)

// spareConns is how many strangers a full port keeps, because a client must connect before it can name its account.
const spareConns = 256

// Pool is an amount that shares take from. All methods may be called from many goroutines.
type Pool struct {
	Limit int64
	// EvictLargest evicts the largest share of the owner that holds the most. By default, it is the share that has held
	// something for longest.
	EvictLargest bool

	mu     sync.Mutex
	used   int64
	clock  int64
	shares map[*Share]struct{}
}

// Share is one connection's part of a pool.
type Share struct {
	pool  *Pool
	owner share.Owner
	evict func()

	// Guarded by the pool's lock.
	held, since int64
	closed      bool
}

// Open returns an empty share. Evict must end its connection without waiting; it runs in a call for any share of the pool.
func (p *Pool) Open(evict func()) *Share { return p.OpenFor(share.Owner{}, evict) }

// OpenFor is Open for a connection that has signed in.
func (p *Pool) OpenFor(o share.Owner, evict func()) *Share {
	s := &Share{pool: p, owner: o, evict: evict}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shares == nil {
		p.shares = map[*Share]struct{}{}
	}
	p.shares[s] = struct{}{}
	return s
}

// Used returns what all shares hold.
func (p *Pool) Used() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// MakeRoom evicts a stranger for a new connection of a port that has maxConns or more. Each share must hold 1.
func (p *Pool) MakeRoom(maxConns int) { p.evictAbove(int64(min(maxConns, spareConns) - 1)) }

func (p *Pool) evictAbove(limit int64) bool {
	p.mu.Lock()
	if p.used <= limit {
		p.mu.Unlock()
		return false
	}
	first := p.next()
	first.remove()
	p.mu.Unlock()
	first.evict()
	return true
}

// next returns the share that loses its place first. The caller holds mu.
func (p *Pool) next() (first *Share) {
	before := func(a, b *Share) bool { return a.since < b.since }
	if p.EvictLargest {
		sums := map[share.Owner]int64{}
		for s := range p.shares {
			sums[s.owner] += s.held
		}
		before = func(a, b *Share) bool { return cmp.Or(sums[a.owner]-sums[b.owner], a.held-b.held) > 0 }
	}
	for s := range p.shares {
		if s.held <= 0 {
			continue
		}
		if first == nil || before(s, first) {
			first = s
		}
	}
	return first
}

// Add changes the share by n, and evicts shares until the rest fits. That may be this one. A closed share counts nothing.
func (s *Share) Add(n int64) {
	p := s.pool
	p.mu.Lock()
	if !s.closed {
		if s.held == 0 {
			p.clock++
			s.since = p.clock
		}
		s.held += n
		p.used += n
	}
	over := p.used > p.Limit
	p.mu.Unlock()
	for over {
		over = p.evictAbove(p.Limit)
	}
}

// Close gives back all that the share holds. A second call does nothing.
func (s *Share) Close() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.remove()
}

func (s *Share) remove() {
	s.pool.used -= s.held
	s.held, s.closed = 0, true
	delete(s.pool.shares, s)
}
