package osfs

import (
	"errors"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// syncFile calls fdatasync, which also covers the length.
func syncFile(f *os.File) error {
	if err := retry(func() error { return unix.Fdatasync(int(f.Fd())) }); err != nil {
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// syncDir syncs an open directory. File systems that cannot do so return EINVAL.
func syncDir(f *os.File) error {
	if err := f.Sync(); err != nil && !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
}

// BootID returns the id that the kernel generates at each boot.
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func syncFileSystem(f *os.File) error {
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return &os.PathError{Op: "syncfs", Path: f.Name(), Err: err}
	}
	return nil
}

// SetReadAhead turns the kernel's read-ahead for a descriptor on or off.
func SetReadAhead(fd uintptr, on bool) {
	advice := unix.FADV_RANDOM
	if on {
		advice = unix.FADV_NORMAL
	}
	_ = unix.Fadvise(int(fd), 0, 0, advice) // a failure only costs memory
}

func advise(b []byte, a Advice) error {
	flag := unix.MADV_NORMAL
	switch a {
	case Random:
		flag = unix.MADV_RANDOM
	case WillNeed:
		flag = unix.MADV_WILLNEED
	case DontNeed:
		flag = unix.MADV_DONTNEED
	case Populate:
		flag = unix.MADV_POPULATE_WRITE
	}
	return retry(func() error { return madviseOnce(b, flag) })
}

// lockFile takes an open-file-description lock, which conflicts with other descriptors of this process too and with the
// record lock that Java's FileChannel.tryLock(0, 1, false) takes.
func lockFile(f *os.File) error {
	lock := unix.Flock_t{Type: unix.F_WRLCK, Whence: 0, Start: 0, Len: 1}
	err := retry(func() error { return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &lock) })
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return ErrLocked
	}
	return err
}

// unlockFile undoes lockFile. After a failure, closing the file does that.
func unlockFile(f *os.File) {
	_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_UNLCK, Whence: 0, Start: 0, Len: 1})
}

// unlockFolder undoes lockFolder. After a failure, closing the directory does that.
func unlockFolder(f *os.File) { _ = unix.Flock(int(f.Fd()), unix.LOCK_UN) }

// lockFolder locks a directory, if the file system supports that.
func lockFolder(f *os.File) error {
	err := retry(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return nil
}
