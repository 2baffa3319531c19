package transaction

import (
	"cmp"
	"iter"
	"math"
	"sync"
	"time"
)

// Unlimited is the Max of transactions that are checked for ever.
const Unlimited = math.MaxInt32

// Limits say when the checks of a transaction end.
type Limits struct {
	Max    int
	MaxAge time.Duration
}

// Limiter holds limits that may change. A transaction, which K identifies, keeps the highest that it has had.
type Limiter[K comparable] struct {
	defaults Limits

	mu      sync.Mutex
	current Limits
	earlier map[K]Limits // of the transactions that were open at the last change
}

// NewLimiter returns a limiter. In l and in later limits, 0 stands for the default, and a negative Max for Unlimited.
func NewLimiter[K comparable](l, defaults Limits) *Limiter[K] {
	return &Limiter[K]{defaults: defaults, current: l.or(defaults)}
}

func (l Limits) or(defaults Limits) Limits {
	if l.Max < 0 {
		l.Max = Unlimited
	}
	return Limits{cmp.Or(l.Max, defaults.Max), cmp.Or(l.MaxAge, defaults.MaxAge)}
}

// Current returns the limits of a new transaction.
func (m *Limiter[K]) Current() Limits {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current
}

// Of returns the limits of a transaction.
func (m *Limiter[K]) Of(key K) Limits {
	m.mu.Lock()
	defer m.mu.Unlock()
	had := m.earlier[key]
	return Limits{max(had.Max, m.current.Max), max(had.MaxAge, m.current.MaxAge)}
}

// Set changes the limits. Only one goroutine at a time may call it.
func (m *Limiter[K]) Set(l Limits, open iter.Seq[K]) {
	if l = l.or(m.defaults); l == m.Current() {
		return
	}
	earlier := map[K]Limits{}
	for key := range open {
		earlier[key] = m.Of(key)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current, m.earlier = l, earlier
}
