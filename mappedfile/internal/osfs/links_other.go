//go:build !unix

package osfs

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// links returns 1, because the number of hard links is unknown here.
func links(fs.FileInfo) uint64 { return 1 }

// device returns 0, because the device is unknown here.
func device(fs.FileInfo) uint64 { return 0 }

// notSameDevice is ERROR_NOT_SAME_DEVICE on Windows.
const notSameDevice = syscall.Errno(17)

// CrossesDevices reports whether a file was not renamed because its new name is on another device.
func CrossesDevices(err error) bool {
	return errors.Is(err, syscall.EXDEV) || errors.Is(err, notSameDevice)
}

// hasHoles returns false, because holes are unknown here.
func hasHoles(fs.FileInfo) bool { return false }

// copyOwner does nothing, because owners are unknown here.
func copyOwner(*os.File, fs.FileInfo) error { return nil }
