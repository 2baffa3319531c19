// Package fence lets a test find touches of mapped memory outside mappedfile.Guard. While the fence is up, new mappings can be
// used only while a guard runs. Any other touch ends the process with "unexpected fault address" and the stack of the culprit.
//
// The fence is for the whole process, so a test that raises it must not be parallel. A guard in one goroutine may hide a touch
// in another, but a guarded touch is never reported. The fence works on Linux only.
package fence

import (
	"sync"
	"sync/atomic"
)

// Fence holds the mappings that were made since [Raise].
type Fence struct {
	mu       sync.Mutex
	mappings map[*byte]mapping
	guards   int // that run now
	open     bool
	faults   func() bool
}

type mapping struct {
	bytes    []byte
	writable bool
}

var current atomic.Pointer[Fence]

// Current returns the fence that is up. Outside of tests it is nil.
func Current() *Fence { return current.Load() }

// Raise puts up a fence.
func Raise() *Fence {
	f := &Fence{mappings: map[*byte]mapping{}}
	current.Store(f)
	return f
}

// Lower ends the fence.
func (f *Fence) Lower() {
	f.FaultIf(nil)
	f.Enter()
	current.Store(nil)
}

// FaultIf makes each guard call faults first. After true, its touches fault as if all files were cut. Nil ends that.
func (f *Fence) FaultIf(faults func() bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults = faults
}

// Add puts a new mapping behind the fence.
func (f *Fence) Add(b []byte, writable bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := mapping{b, writable}
	f.mappings[&b[0]] = m
	m.protect(f.open)
}

// Remove forgets a mapping that is about to end.
func (f *Fence) Remove(b []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.mappings, &b[0])
}

// Enter begins a guard.
func (f *Fence) Enter() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guards++
	f.setOpen(f.faults == nil || !f.faults())
}

// Leave ends a guard.
func (f *Fence) Leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guards--
	if f.guards == 0 {
		f.setOpen(false)
	}
}

func (f *Fence) setOpen(open bool) {
	if f.open == open {
		return
	}
	f.open = open
	for _, m := range f.mappings {
		m.protect(open)
	}
}
