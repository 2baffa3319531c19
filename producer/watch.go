package producer

import (
	"context"
	"sync"
)

// watches aborts asynchronous sends when their callers' contexts end. Its methods may be called from many goroutines.
//
// A context.AfterFunc for each send would add half to its cost; see BenchmarkFlood in package broker. Most sends share
// their context with others, so all that end with the same channel share one watch. A watch lasts only as long as it has sends.
type watches struct {
	mu    sync.Mutex
	table map[<-chan struct{}]*watch
}

// watch holds the unfinished sends whose contexts have the same Done channel. The lock of watches guards it.
type watch struct {
	done  <-chan struct{}
	stop  func() bool
	first *pending // of a list
	fired bool     // the list no longer changes
}

// watched is the place of a send in a watch. The zero value is none.
type watched struct {
	watch          *watch
	previous, next *pending // guarded by the lock of watches
}

// add makes the end of ctx abort a send.
func (all *watches) add(ctx context.Context, s *pending) {
	done := ctx.Done()
	if done == nil {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	w := all.table[done]
	if w == nil {
		w = &watch{done: done}
		w.stop = context.AfterFunc(ctx, func() { all.fire(w) })
		all.table[done] = w
	}
	s.watched = watched{watch: w, next: w.first}
	if w.first != nil {
		w.first.watched.previous = s
	}
	w.first = s
}

// remove ends the watch for a send. It returns false if it is too late, because the watch may still use the send.
func (all *watches) remove(s *pending) bool {
	w := s.watched.watch
	if w == nil {
		return true
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if w.fired {
		return false
	}
	previous, next := s.watched.previous, s.watched.next
	s.watched = watched{}
	if next != nil {
		next.watched.previous = previous
	}
	if previous != nil {
		previous.watched.next = next
	} else {
		w.first = next
	}
	if w.first == nil {
		w.stop()
		delete(all.table, w.done)
	}
	return true
}

// fire aborts the sends of a watch whose context has ended.
func (all *watches) fire(w *watch) {
	all.mu.Lock()
	w.fired = true
	if all.table[w.done] == w { // or its last send has just left
		delete(all.table, w.done)
	}
	all.mu.Unlock()
	for s := w.first; s != nil; s = s.watched.next {
		s.abort(s.budget.parent.Err())
	}
}
