package service

import (
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/state/progress"
)

// LateReview repeats a review that has run before the queues had all records. A full disk can postpone the replay of an opening.
// The zero value has nothing to repeat.
type LateReview struct {
	mu  sync.Mutex // held during the second review
	due atomic.Pointer[reviewed]
}

// reviewed is a range of physical offsets.
type reviewed struct{ from, end int64 }

// Begin precedes a review from a physical offset on.
func (l *LateReview) Begin(s Store, from int64) {
	if _, end := s.Reader().Bounds(); s.Reader().Dispatched() < end {
		l.due.Store(&reviewed{min(from, l.Settled()), end})
	}
}

// Settled returns the physical offset from which the log still needs its review.
func (l *LateReview) Settled() int64 {
	if due := l.due.Load(); due != nil {
		return due.from
	}
	return progress.All
}

// CaughtUp reports whether the queues have all records that the log had at the first review.
func (l *LateReview) CaughtUp(s Store) bool {
	due := l.due.Load()
	_, end := s.Reader().Bounds()
	return due == nil || s.Reader().Dispatched() >= min(end, due.end)
}

// Finish calls review if that is due and the queues have caught up. It reports whether nothing is left to do.
func (l *LateReview) Finish(s Store, review func(from int64) error) (done bool, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := l.due.Load()
	if due == nil {
		return true, nil
	}
	if !l.CaughtUp(s) {
		return false, nil
	}
	err := review(due.from)
	return err == nil && l.due.CompareAndSwap(due, nil), err
}
