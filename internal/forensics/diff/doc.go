// Package diff compares two stores. It reduces messages, units and entries to hashes, and compares single items only where
// the sums of those differ. It compares settings by value.
//
// It sees the log as stored records, also removed ones and those that the store writes for its jobs and timers. Only so can it
// tell that a replica has diverged. Package compare names the messages that differ for consumers, and leaves those records out.
package diff
