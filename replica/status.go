package replica

import (
	"sync"
	"time"
)

// State is what a [Copy] is doing.
type State string

// The states of a copy.
const (
	Stopped    State = "stopped"
	Connecting State = "connecting" // also while it compares its log with the master's
	Copying    State = "copying"    // it lacks messages that the master had when the connection began
	Following  State = "following"
)

// Status is a snapshot of a [Copy].
type Status struct {
	State State
	// Synced is the physical offset up to which the copy matches the master and is durable.
	Synced int64
	// MasterStart and MasterEnd are the last known bounds of the master's log. They are polled every second.
	MasterStart, MasterEnd int64
	// Lag is how long the copy has known of bytes that it still lacks. Without a connection, it is at least the time
	// since the break.
	Lag time.Duration
	// Reconnects counts the attempts to connect after the first one.
	Reconnects int64
}

// tracker holds the status of a copy. It is safe for concurrent use.
type tracker struct {
	mu      sync.Mutex
	status  Status
	missing []sighting // ends that the copy has not reached, oldest first
	broken  time.Time  // when the state became Connecting
}

// sighting is an end of the master's log, and the time when it was first seen.
type sighting struct {
	end int64
	at  time.Time
}

func (t *tracker) snapshot() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.status
	if len(t.missing) > 0 {
		s.Lag = time.Since(t.missing[0].at)
	}
	switch s.State {
	case "":
		s.State = Stopped
	case Connecting:
		s.Lag = max(s.Lag, time.Since(t.broken))
	}
	s.MasterEnd = max(s.MasterEnd, s.Synced)
	return s
}

func (t *tracker) setState(s State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s == Connecting && t.status.State != Connecting {
		t.broken = time.Now()
	}
	t.status.State = s
}

func (t *tracker) countReconnect() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.Reconnects++
}

func (t *tracker) setMaster(m masterState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.end < t.status.MasterEnd {
		t.missing = nil // the master lost its tail
	}
	if m.end > t.status.Synced && m.end != t.status.MasterEnd {
		t.missing = append(t.missing, sighting{m.end, time.Now()})
	}
	t.status.MasterStart, t.status.MasterEnd = m.start, m.end
}

func (t *tracker) setSynced(offset int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.status.Synced = offset
	for len(t.missing) > 0 && t.missing[0].end <= offset {
		t.missing = t.missing[1:]
	}
}
