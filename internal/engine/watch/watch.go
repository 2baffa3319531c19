// Package watch lets readers sleep until one of their queues grows. The work for dispatch depends on how many queues have grown,
// not on how many are watched.
package watch

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Place is the queue offset that a reader waits for. The queue need not exist.
type Place struct {
	Topic   string
	QueueID int32
	Offset  int64
}

// Queues holds the sleeping readers of a store. Notify belongs to dispatch; any goroutine may call the other methods.
type Queues struct {
	// OnGrowth, if set before dispatch runs, receives each queue that has grown. It must not wait.
	OnGrowth func(topic string, id int32)

	table      *consumequeue.Table
	visibility *batchlog.Visibility
	stopped    <-chan struct{}
	seed       maphash.Seed
	// spares holds *Sleeper; see BenchmarkPoll in package bench. Stores cannot share them: a channel stays in its synctest bubble.
	spares *sync.Pool
	// partlyHidden holds the last reported end of each queue with units of an unfinished batch. Only Notify uses it. A stalled
	// dispatch visits those queues in each round. Reporting them again would wake a reader, whose wait starts the next round.
	partlyHidden map[*consumequeue.Queue]int64

	mu sync.Mutex
	// chains holds the entries by the hash of their queue. Unlike a map, it takes thousands of them within microseconds.
	chains [4096]*entry
}

// entry is one place of a sleeper.
type entry struct {
	Place
	wake   chan<- struct{}
	marked atomic.Bool
	link   **entry // the pointer to this entry
	next   *entry
}

// New returns a watch over a table. Nobody sleeps once stopped is closed.
func New(table *consumequeue.Table, visibility *batchlog.Visibility, stopped <-chan struct{}) *Queues {
	spares := &sync.Pool{New: func() any { return &Sleeper{wake: make(chan struct{}, 1)} }}
	return &Queues{
		table: table, visibility: visibility, stopped: stopped, seed: maphash.MakeSeed(), spares: spares,
		partlyHidden: map[*consumequeue.Queue]int64{},
	}
}

// Wait blocks until the queue may hold the offset, ctx ends or the store stops. The caller checks which.
func (w *Queues) Wait(ctx context.Context, p Place) {
	s := w.Add(1, func(int) Place { return p })
	defer s.Remove()
	if _, end := w.visibility.Bounds(w.table.Lookup(p.Topic, p.QueueID)); end <= p.Offset {
		s.Sleep(ctx)
	}
}

// Add begins to watch n places. They start out marked: the caller must look at each before it sleeps.
func (w *Queues) Add(n int, place func(i int) Place) *Sleeper {
	s := w.spares.Get().(*Sleeper)
	s.queues, s.entries = w, slices.Grow(s.entries[:0], n)[:n]
	for i := range s.entries {
		e := &s.entries[i]
		e.Place, e.wake = place(i), s.wake
		e.link = w.chain(e.Topic, e.QueueID)
		e.marked.Store(true)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range s.entries {
		e := &s.entries[i]
		e.next, *e.link = *e.link, e
		if e.next != nil {
			e.next.link = &e.next
		}
	}
	return s
}

func (w *Queues) chain(topic string, id int32) **entry {
	return &w.chains[(maphash.String(w.seed, topic)+uint64(id))%uint64(len(w.chains))]
}

// Notify wakes the readers of queues that have grown. Dispatch calls it after each batch of records.
func (w *Queues) Notify() {
	w.table.VisitGrown(func(q *consumequeue.Queue) (again bool) {
		_, end := w.visibility.Bounds(q)
		w.mu.Lock()
		for e := *w.chain(q.Topic(), q.ID()); e != nil; e = e.next {
			if e.Offset < end && e.QueueID == q.ID() && e.Topic == q.Topic() {
				e.signal()
			}
		}
		w.mu.Unlock()
		reported, revisited := w.partlyHidden[q]
		unchanged := revisited && end == reported
		if w.OnGrowth != nil && !unchanged {
			w.OnGrowth(q.Topic(), q.ID())
		}
		if _, written := q.Bounds(); end < written {
			w.partlyHidden[q] = end
			return true // the rest of a batch becomes visible later, although the queue may not grow again
		}
		delete(w.partlyHidden, q)
		return false
	})
}

// WakeAll marks all places and wakes every reader.
func (w *Queues) WakeAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range &w.chains {
		for ; e != nil; e = e.next {
			e.signal()
		}
	}
}

func (e *entry) signal() {
	e.marked.Store(true)
	wait.Signal(e.wake)
}

// Sleeper holds the places of one reader. A place is marked whenever its queue grows past it.
type Sleeper struct {
	queues  *Queues
	entries []entry
	wake    chan struct{} // capacity 1
}

// Sleep blocks until dispatch has marked a place since the last call, ctx ends or the store stops.
func (s *Sleeper) Sleep(ctx context.Context) {
	select {
	case <-s.wake:
	case <-s.queues.stopped:
	case <-ctx.Done():
	}
}

// Mark marks place i, without ending a sleep.
func (s *Sleeper) Mark(i int) { s.entries[i].marked.Store(true) }

// Unmark removes the mark of place i, and reports whether there was one. Call it before you read the queue.
func (s *Sleeper) Unmark(i int) bool {
	marked := &s.entries[i].marked
	return marked.Load() && marked.Swap(false)
}

// Remove ends the watch. The sleeper must not be used afterwards.
func (s *Sleeper) Remove() {
	s.queues.mu.Lock()
	for i := range s.entries {
		e := &s.entries[i]
		*e.link = e.next
		if e.next != nil {
			e.next.link = e.link
		}
		e.link, e.next = nil, nil
	}
	s.queues.mu.Unlock()
	if len(s.wake) > 0 {
		<-s.wake
	}
	spares := s.queues.spares
	s.queues = nil
	spares.Put(s)
}
