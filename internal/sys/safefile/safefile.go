// Package safefile replaces small files atomically and durably, makes folders and removes files durably,
// and reads whole files up to a limit.
//
// The new content is written to NAME.tmp, synced and renamed to NAME; then the directory is synced. After a crash or a
// power cut, NAME holds either all of the old content or all of the new. Callers must not replace one file concurrently.
//
// A file that is a mount point, as in a container, cannot be replaced. It is written in place, which is not atomic.
package safefile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
)

const tempSuffix = ".tmp"

// FS is the part of mappedfile.FS that [Replace] needs. F is its file type.
type FS[F File] interface {
	OpenFile(name string, flag int, perm fs.FileMode) (F, error)
	Rename(oldname, newname string) error
	SyncDir(name string) error
}

// Device is a file layer that can sync many folders in one step, as reliably as file by file.
type Device interface {
	// OnDevice reports whether SyncDevice covers the files of a folder.
	OnDevice(dir string) bool
	// SyncDevice makes the contents, lengths and names of the covered files durable.
	SyncDevice() error
}

// File is the part of an open file that [Replace] needs.
type File interface {
	io.WriterAt
	io.Closer
	Truncate(size int64) error
	Sync() error
}

// Replace creates or replaces a file of a store. The name is slash-separated, and its directory must exist.
func Replace[F File](fsys FS[F], name string, content []byte, perm fs.FileMode) error {
	err := replaceByRename(fsys, name, content, perm)
	if !isMountPoint(err) {
		return err
	}
	f, err := fsys.OpenFile(name, os.O_RDWR, perm)
	if err != nil {
		return err
	}
	return overwrite(f, content)
}

func replaceByRename[F File](fsys FS[F], name string, content []byte, perm fs.FileMode) error {
	temp := name + tempSuffix
	f, err := fsys.OpenFile(temp, os.O_RDWR|os.O_CREATE, perm)
	if err != nil {
		return err
	}
	if err := errors.Join(writeAndSync(f, content), f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

func writeAndSync(f File, content []byte) error {
	// A crash may have left a longer temporary file.
	if err := f.Truncate(int64(len(content))); err != nil {
		return err
	}
	if _, err := f.WriteAt(content, 0); err != nil {
		return err
	}
	return f.Sync()
}
