// Package cut holds the one rule for cutting the end off a log: what the cut takes back is owed again.
//
// A transaction or a job is open again, a delayed message waits again, an offset moves back, and a compacted topic is what it was.
// Timers, removals and values derive from the log alone, so they follow by themselves.
//
// Store.Truncate, a repair and recovery each make a [Plan], and differ only in how they write files. They save the new progress
// before they cut. If they stop in between, the next opening finds the work in the log again.
package cut
