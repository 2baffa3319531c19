package presence

import (
	"os"

	"golang.org/x/sys/unix"
)

func mark(dir string, token int64) func() {
	f, err := os.Open(dir)
	if err != nil {
		return func() {}
	}
	lock := unix.Flock_t{Type: unix.F_RDLCK, Start: token, Len: 1}
	_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock) // on such a file system, gone fails too
	return func() {
		lock.Type = unix.F_UNLCK // a child between fork and exec would keep the lock
		_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock)
		_ = f.Close()
	}
}

func gone(dir string, token int64) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // it was only read
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: token, Len: 1}
	err = unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock)
	return err == nil && lock.Type == unix.F_UNLCK
}
