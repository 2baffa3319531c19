//go:build !linux

package tune

import "time"

// Timer sleeps as exactly as Go's timers do.
type Timer struct{}

// NewTimer returns a timer for one goroutine at a time.
func NewTimer() *Timer { return &Timer{} }

// Sleep waits for about d.
func (*Timer) Sleep(d time.Duration) { time.Sleep(d) }

// Close releases the timer.
func (*Timer) Close() {}
