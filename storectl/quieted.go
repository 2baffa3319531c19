package main

import (
	"sync"
	"time"
)

// quieted limits how often the same text is printed. It is safe for concurrent use.
type quieted struct {
	mu   sync.Mutex
	said map[string]saying // by text
}

// saying holds when a text may be printed next, and its current interval.
type saying struct {
	next time.Time
	rest time.Duration
}

const (
	firstRest = 30 * time.Second
	longRest  = 30 * time.Minute
	// maxSaid bounds the remembered texts, which may contain ports and numbers that never recur.
	maxSaid = 64
)

// due reports whether to print a text now: the first time, then at intervals that double from firstRest to longRest.
func (q *quieted) due(text string, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	s, known := q.said[text]
	if known && now.Before(s.next) {
		return false
	}
	if q.said == nil || !known && len(q.said) >= maxSaid {
		q.said = map[string]saying{}
	}
	s.rest = min(max(2*s.rest, firstRest), longRest)
	s.next = now.Add(s.rest)
	q.said[text] = s
	return true
}

// forget resets all intervals.
func (q *quieted) forget() {
	q.mu.Lock()
	defer q.mu.Unlock()
	clear(q.said)
}
