//go:build unix

package mappedfile

import (
	"errors"
	"io/fs"
	"syscall"
)

// links returns the number of hard links to a file.
func links(info fs.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(s.Nlink) //nolint:unconvert // its type differs between systems
	}
	return 1
}

// device returns the number of a file's device, or 0 if it is unknown.
func device(info fs.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(s.Dev) //nolint:unconvert // its type differs between systems
	}
	return 0
}

// crossesDevices reports whether a file was not renamed because its new name is on another device.
func crossesDevices(err error) bool { return errors.Is(err, syscall.EXDEV) }
