// Package budget bounds what the connections of a server hold together. A full pool evicts a holder instead of refusing the
// newcomer, so nobody can keep others out by filling it.
package budget

import (
	"sync"
)

// What the strangers on one port may hold together. A stranger is a connection that has not signed in.
const (
	StrangerConns = 2048
	StrangerBytes = 64 << 20
)

// Pool is an amount that shares take from. All methods may be called from many goroutines.
type Pool struct {
	Limit int64
	// EvictLargest evicts the share that holds the most. By default, it is the one that has held something for longest.
	EvictLargest bool

	mu     sync.Mutex
	used   int64
	clock  int64
	shares map[*Share]struct{}
}

// Share is one connection's part of a pool.
type Share struct {
	pool  *Pool
	evict func()

	// Guarded by the pool's lock.
	held, since int64
	closed      bool
}

// Open returns an empty share. Evict must end its connection without waiting; it runs in a call for any share of the pool.
func (p *Pool) Open(evict func()) *Share {
	s := &Share{pool: p, evict: evict}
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

// Evict evicts one share, and reports whether any held something.
func (p *Pool) Evict() bool { return p.evictAbove(0) }

func (p *Pool) evictAbove(limit int64) bool {
	p.mu.Lock()
	if p.used <= limit {
		p.mu.Unlock()
		return false
	}
	var first *Share
	for s := range p.shares {
		if s.held <= 0 {
			continue
		}
		if first == nil || p.evictsBefore(s, first) {
			first = s
		}
	}
	first.remove()
	p.mu.Unlock()
	first.evict()
	return true
}

// evictsBefore reports whether share a loses its place before b. The caller holds mu.
func (p *Pool) evictsBefore(a, b *Share) bool {
	if p.EvictLargest {
		return a.held > b.held
	}
	return a.since < b.since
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
