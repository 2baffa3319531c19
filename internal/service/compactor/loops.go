package compactor

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/consumequeue"
)

// loops holds the queue offsets at which loops over a queue will go on.
type loops struct {
	mu sync.Mutex // a round holds it while it swaps its files
	at map[*atomic.Int64]bool
}

// slowest returns the least offset. The caller holds mu.
func (l *loops) slowest() int64 {
	least := int64(math.MaxInt64)
	for at := range l.at {
		least = min(least, at.Load())
	}
	return least
}

// Loop is a reader for which rounds keep the deletions, because it may have seen the deleted values. The zero value is ready.
type Loop struct {
	queue *queue
	at    *atomic.Int64
}

// Move records where the loop reads next. It returns the queue offset that it must reach to have seen every key.
// It does nothing unless the queue is compacted.
func (l *Loop) Move(s *Service, of *consumequeue.Queue, at int64) (covered int64) {
	if l.queue == nil {
		if of == nil || !s.Has(of.Topic()) {
			return 0
		}
		l.queue, l.at = s.queueOf(of), new(atomic.Int64)
		l.queue.loops.mu.Lock()
		l.queue.loops.at[l.at] = true
		l.queue.loops.mu.Unlock()
	}
	l.at.Store(at)
	return l.queue.log.Covered()
}

// End ends the loop.
func (l *Loop) End() {
	if l.queue != nil {
		l.queue.loops.mu.Lock()
		defer l.queue.loops.mu.Unlock()
		delete(l.queue.loops.at, l.at)
	}
}
