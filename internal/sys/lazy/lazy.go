// Package lazy holds a value that is loaded at its first use, and again after each change of its source.
package lazy

import (
	"sync"
	"sync/atomic"
)

// Value is safe for concurrent use once Load is set.
type Value[T any] struct {
	// Load reads the source. Two calls never overlap.
	Load func() (T, error)

	loading sync.Mutex
	version atomic.Int64
	last    atomic.Value // a *loaded[T]; each package that can reach a store would compile the methods of an atomic.Pointer
}

type loaded[T any] struct {
	value   T
	version int64
}

// Get returns the value. After an error, the next call tries again.
func (v *Value[T]) Get() (T, error) {
	if l, ok := v.last.Load().(*loaded[T]); ok && l.version == v.version.Load() {
		return l.value, nil
	}
	v.loading.Lock()
	defer v.loading.Unlock()
	version := v.version.Load()
	if l, ok := v.last.Load().(*loaded[T]); ok && l.version == version {
		return l.value, nil
	}
	value, err := v.Load()
	if err == nil {
		v.last.Store(&loaded[T]{value, version})
	}
	return value, err
}

// Outdate makes the next Get load the value again. It never waits.
func (v *Value[T]) Outdate() { v.version.Add(1) }
