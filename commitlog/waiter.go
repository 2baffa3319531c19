package commitlog

import "time"

// waiter is one goroutine that waits for its bytes to be durable.
//
// Waking a goroutine takes up to a microsecond, and the disk would stand still while a round wakes a thousand. So a round wakes only
// the first waiter of a group, and each waiter wakes up to two more before it returns. Of five waiters, 0 wakes 1 and 2, and 1 wakes
// 3 and 4. Each must therefore take its result, even if its context has ended.
type waiter struct {
	upTo     int64
	deadline time.Time
	woken    chan struct{} // buffered, so that sending never blocks

	// wakeAll sets these before it wakes the waiter.
	err  error
	next [2]*waiter
}

func newWaiter() any { return &waiter{woken: make(chan struct{}, 1)} }

// wakeAll gives waiters their result. It does not keep the slice.
func wakeAll(err error, group ...*waiter) {
	if len(group) == 0 {
		return
	}
	for i, w := range group {
		w.err = err
		copy(w.next[:], group[min(2*i+1, len(group)):])
	}
	group[0].woken <- struct{}{}
}

// await blocks until the waiter has its result.
func (w *waiter) await() error {
	<-w.woken
	return w.passOn()
}

// wakesBefore blocks until the waiter is woken or end is closed. After true, the caller must call passOn.
func (w *waiter) wakesBefore(end <-chan struct{}) bool {
	select {
	case <-w.woken:
		return true
	case <-end:
		return false
	}
}

// passOn wakes the next waiters, and returns the result. The caller has received from woken.
func (w *waiter) passOn() error {
	for i, next := range w.next {
		if next != nil {
			next.woken <- struct{}{}
			w.next[i] = nil
		}
	}
	return w.err
}
