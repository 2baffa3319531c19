//go:build unix

package osfs

import "syscall"

// Open flags: noWait avoids blocking on a named pipe, and onlyFolder refuses anything but a directory.
const (
	noWait     = syscall.O_NONBLOCK
	onlyFolder = syscall.O_DIRECTORY | syscall.O_NONBLOCK
)
