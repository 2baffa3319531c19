package stall

import (
	"sync"
	"time"
)

// Latest shields its callers from a measurement that may hang. The zero value works, and is safe for concurrent use.
type Latest[T any] struct {
	mu      sync.Mutex
	value   T
	pending chan struct{} // not nil while a measurement runs; closed when it ends or is late
}

// Get returns the result of measure, or the previous result once measure has run for limit. One measurement runs at a time.
func (l *Latest[T]) Get(limit time.Duration, measure func() T) T {
	l.mu.Lock()
	pending := l.pending
	if pending == nil {
		pending = make(chan struct{})
		l.pending = pending
		go l.renew(limit, measure, pending)
	}
	l.mu.Unlock()
	<-pending
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.value
}

func (l *Latest[T]) renew(limit time.Duration, measure func() T, pending chan struct{}) {
	late := time.AfterFunc(limit, func() { close(pending) })
	value := measure()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.value, l.pending = value, nil
	if late.Stop() {
		close(pending)
	}
}
