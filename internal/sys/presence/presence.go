// Package presence lets a process show that it is at work in a directory, without writing there.
//
// A mark is a shared lock on one byte of the directory, whose position is the mark's token. The kernel removes it when the process
// ends, and other containers that mount the directory see it. Only Linux has such locks.
package presence

// Mark shows a positive token in dir until the result is called. Where that is not possible, it does nothing.
func Mark(dir string, token int64) (remove func()) { return mark(dir, token) }

// Gone reports whether it is certain that no process on this machine shows a token in dir.
func Gone(dir string, token int64) bool { return gone(dir, token) }
