//go:build unix

package osfs

import (
	"errors"
	"io/fs"
	"os"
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

// CrossesDevices reports whether a file was not renamed because its new name is on another device.
func CrossesDevices(err error) bool { return errors.Is(err, syscall.EXDEV) }

// hasHoles reports whether a file has fewer blocks than its size needs.
func hasHoles(info fs.FileInfo) bool {
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && s.Blocks*512 < info.Size()
}

// copyOwner gives f the user and the group of another file.
func copyOwner(f *os.File, from fs.FileInfo) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	want, ok := from.Sys().(*syscall.Stat_t)
	if have, known := info.Sys().(*syscall.Stat_t); !ok || known && have.Uid == want.Uid && have.Gid == want.Gid {
		return nil
	}
	return f.Chown(int(want.Uid), int(want.Gid))
}
