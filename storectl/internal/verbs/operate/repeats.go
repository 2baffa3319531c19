package operate

import (
	"sync"
	"time"
)

// repeatLimit limits how often the same text is printed. It is safe for concurrent use.
type repeatLimit struct {
	mu     sync.Mutex
	recent map[string]backoff // by text
}

// backoff holds when a text may be printed next, and its current interval.
type backoff struct {
	next     time.Time
	interval time.Duration
}

const (
	minInterval = 30 * time.Second
	maxInterval = 30 * time.Minute
	// maxRecent bounds the remembered texts, which may contain ports and numbers that never recur.
	maxRecent = 64
)

// due reports whether to print a text now: the first time, then at intervals that double from minInterval to maxInterval.
func (q *repeatLimit) due(text string, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	s, known := q.recent[text]
	if known && now.Before(s.next) {
		return false
	}
	overflows := !known && len(q.recent) >= maxRecent
	if q.recent == nil || overflows {
		q.recent = map[string]backoff{}
	}
	s.interval = min(max(2*s.interval, minInterval), maxInterval)
	s.next = now.Add(s.interval)
	q.recent[text] = s
	return true
}

// forget resets all intervals.
func (q *repeatLimit) forget() {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.recent)
}
