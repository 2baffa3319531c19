package wait

import "sync/atomic"

// Bell wakes all who listen. Without listeners, ringing costs one load. The zero value is ready to use.
type Bell struct{ next atomic.Pointer[chan struct{}] }

// Listen returns a channel that the next ring closes.
func (b *Bell) Listen() <-chan struct{} {
	for {
		if c := b.next.Load(); c != nil {
			return *c
		}
		b.next.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// Ring wakes the listeners.
func (b *Bell) Ring() {
	if c := b.next.Load(); c != nil && b.next.CompareAndSwap(c, nil) {
		close(*c)
	}
}
