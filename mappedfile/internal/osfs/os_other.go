//go:build !linux

package osfs

import (
	"errors"
	"os"
	"runtime"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// syncFile also syncs a file that is open read-only, such as one that a snapshot shares. Windows needs write access for that.
func syncFile(f *os.File) error {
	err := f.Sync()
	if runtime.GOOS == "windows" && errors.Is(err, os.ErrPermission) {
		if writable, openErr := os.OpenFile(fileinfo.PathOf(f), os.O_RDWR, 0); openErr == nil {
			err = errors.Join(writable.Sync(), writable.Close())
		}
	}
	return volume.Portable(err)
}

// syncDir syncs an open directory, except on Windows, which cannot.
func syncDir(f *os.File) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	return f.Sync()
}

// BootID is not available here.
func BootID() string { return "" }

// syncFileSystem is not available here.
func syncFileSystem(*os.File) error { return ErrNoSyncAll }

// SetReadAhead is not available here.
func SetReadAhead(uintptr, bool) {}

// advise is not available here.
func advise([]byte, Advice) error { return nil }

// lockFolder is not available here.
func lockFolder(*os.File) error { return nil }

// unlockFolder is not available here.
func unlockFolder(*os.File) {}
