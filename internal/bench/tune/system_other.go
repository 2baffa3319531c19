//go:build !linux

package tune

import "time"

// evict cannot empty the cache here. No bytes are counted as read from the disk, so the result says that.
func evict(string) error { return nil }

func readCounters(string) counters { return counters{at: time.Now()} }

// countsReads reports whether the system counts the bytes that a process reads from devices.
const countsReads = false
