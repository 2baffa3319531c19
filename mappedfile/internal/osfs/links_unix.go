//go:build unix

package osfs

import (
	"io/fs"
	"os"
	"syscall"
)

// links returns the number of hard links to a file, which info describes.
func (*Dir) links(_ string, info fs.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(s.Nlink) //nolint:unconvert // its type differs between systems
	}
	return 1
}

// entry returns the entry of a file in the listing of dir.
func (*Dir) entry(_ string, info fs.FileInfo) fs.DirEntry { return fs.FileInfoToDirEntry(info) }

// device returns the number of a file's device, or 0 if it is unknown.
func device(info fs.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return uint64(s.Dev) //nolint:unconvert // its type differs between systems
	}
	return 0
}

// copyOwner gives f the user and the group of another file.
func copyOwner(f *os.File, from fs.FileInfo) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	want, ok := from.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	if have, ok := info.Sys().(*syscall.Stat_t); ok && have.Uid == want.Uid && have.Gid == want.Gid {
		return nil
	}
	return f.Chown(int(want.Uid), int(want.Gid))
}
