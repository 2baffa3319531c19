// Package admission limits the work and the memory that clients can make a broker spend.
package admission

import (
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// Sends limits the sends in progress.
type Sends struct {
	count   share.Ledger
	ended   atomic.Int64  // Unix nanoseconds when a send last finished, or started on an idle broker
	workers chan struct{} // one token for each running send; nil: no limit
}

// NewSends returns a limiter that lets this many sends run at once, or any number for 0.
func NewSends(workers int) *Sends {
	if workers == 0 {
		return &Sends{}
	}
	return &Sends{workers: make(chan struct{}, workers)}
}

// Count returns the number of sends between Begin and End.
func (s *Sends) Count() int64 { return s.count.Used() }

// Begin counts a send. It refuses it if there are too many, or if none has finished for the time stalled.
func (s *Sends) Begin(o share.Owner, now time.Time, most int64, stalled time.Duration) error {
	if s.count.Used() == 0 {
		s.ended.Store(now.UnixNano()) // before counting, so that no concurrent send sees a stale time
	}
	if !s.count.Take(o, 1, max(most, 1), share.Sends) {
		return refusal.Busy.Errorf("[OVERLOAD]more than %d sends at once", most)
	}
	if s.count.Used() > 1 && time.Duration(now.UnixNano()-s.ended.Load()) > stalled {
		s.count.Give(o, 1)
		return refusal.Busy.Errorf("[PCBUSY_CLEAN_QUEUE]no send has finished for %v", stalled)
	}
	return nil
}

// End ends a send that Begin has accepted.
func (s *Sends) End(o share.Owner) {
	s.ended.Store(time.Now().UnixNano())
	s.count.Give(o, 1)
}

// TakeWorker waits until one more send may run. It returns false if stop is closed first.
func (s *Sends) TakeWorker(stop <-chan struct{}) bool {
	if s.workers == nil {
		return true
	}
	select {
	case s.workers <- struct{}{}:
		return true
	case <-stop:
		return false
	}
}

// FreeWorker reverses TakeWorker.
func (s *Sends) FreeWorker() {
	if s.workers != nil {
		<-s.workers
	}
}
