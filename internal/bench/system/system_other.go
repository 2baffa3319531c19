//go:build !linux

package system

import "time"

// Linux reports whether the system has the counters, and can empty the page cache.
const Linux = false

// Evict cannot empty the cache here. No bytes are counted as read from the disk, so the result says that.
func Evict(string) error { return nil }

// Read returns only the time.
func Read(string) Counters { return Counters{At: time.Now()} }
