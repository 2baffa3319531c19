package volume

import (
	"errors"
	"io/fs"
	"path"
	"runtime"
	"syscall"
)

// fromWindows translates the error numbers of Windows. There, package syscall invents numbers that no call returns.
var fromWindows = map[syscall.Errno]syscall.Errno{
	17:    syscall.EXDEV,        // ERROR_NOT_SAME_DEVICE
	19:    syscall.EROFS,        // ERROR_WRITE_PROTECT
	39:    syscall.ENOSPC,       // ERROR_HANDLE_DISK_FULL
	112:   syscall.ENOSPC,       // ERROR_DISK_FULL
	1295:  syscall.ENOSPC,       // ERROR_DISK_QUOTA_EXCEEDED
	10048: syscall.EADDRINUSE,   // WSAEADDRINUSE
	10061: syscall.ECONNREFUSED, // WSAECONNREFUSED
}

// Portable makes an error match the same constant on every system, such as syscall.ENOSPC for a full disk. It returns
// errors that it does not know unchanged.
func Portable(err error) error {
	if err == nil || runtime.GOOS != "windows" {
		return err
	}
	for native, same := range fromWindows {
		if errors.Is(err, native) {
			err = translated{err, same}
		}
	}
	return err
}

type translated struct {
	error
	same syscall.Errno
}

func (e translated) Unwrap() []error { return []error{e.error, e.same} }

// ErrNotFolder means that a file is in the place of a folder. It matches syscall.ENOTDIR. On Windows that constant itself
// would also match fs.ErrNotExist, so that the damage would pass for a missing folder.
var ErrNotFolder error = notFolder{}

type notFolder struct{}

func (notFolder) Error() string        { return "not a directory" }
func (notFolder) Is(target error) bool { return target == syscall.ENOTDIR }

// BlockedByFile reports whether name failed with err because a file is in the place of a folder. Windows returns the same
// error for a missing folder, so there it looks at the path.
func BlockedByFile(fsys fs.FS, name string, err error) bool {
	if blocked := errors.Is(err, syscall.ENOTDIR); !blocked || !errors.Is(err, fs.ErrNotExist) {
		return blocked
	}
	for ; name != path.Dir(name); name = path.Dir(name) {
		if info, err := fs.Stat(fsys, name); err == nil {
			return !info.IsDir()
		}
	}
	return false
}

// UnlessMissing drops the error for a file that does not exist.
func UnlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
