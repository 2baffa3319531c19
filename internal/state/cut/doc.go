// Package cut holds the one rule for cutting the end off a log: the work that the cut takes back is pending again.
//
// A transaction or a job is open again, a delayed message waits again, an offset moves back, and a compacted topic is what it was.
// Timers, removals and values derive from the log alone, so they follow by themselves.
//
// Store.Truncate, a repair and recovery each make a [Plan], and differ only in how they write files.
//
// # Save first, then cut
//
// The progress and the log are separate files, so a crash can come between their changes. Each caller saves the lowered progress
// before it cuts. If it stops in between, the log is only ahead of the progress, as after any crash, and the next opening finds
// the work in the log again. In the other order, the progress could call a message delivered whose copy is cut. That message
// would never be delivered.
package cut
