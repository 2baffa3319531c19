package osfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// CreateSuccessor creates a temporary file of zeros that can be renamed to name. It has that file's size, owner and mode,
// and reserved blocks unless that file has holes. Its Sync also gives it that file's modification time.
func (d *Dir) CreateSuccessor(name string) (*File, error) {
	if d.readOnly {
		return nil, ReadOnlyError("open", name)
	}
	info, err := d.stat(name)
	if err != nil {
		return nil, d.located(name, err)
	}
	aside, err := d.asideOf(name, info)
	if err != nil {
		return nil, err
	}
	f, err := d.openRegular(aside, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	s := d.newFile(f, aside)
	s.replaces = info
	if err := s.resemble(info, fileinfo.EntryBlocks(d.entry(path.Dir(name), info))); err != nil {
		return nil, errors.Join(err, s.Close(), d.Remove(aside))
	}
	return s, nil
}

// CreateSuccessor creates the file in the directory that holds name.
func (d *splitFS) CreateSuccessor(name string) (*File, error) {
	files := d.Holder(name)
	if files == nil {
		return nil, notThere("open", name)
	}
	return files.CreateSuccessor(name)
}

// resemble gives f the owner, mode and size of another file, which takes some bytes of disk.
func (f *File) resemble(info fs.FileInfo, taken int64) error {
	if err := copyOwner(f.File, info); err != nil {
		return fmt.Errorf("%w: run this as the owner of %s", err, info.Name())
	}
	if err := f.Chmod(info.Mode().Perm()); err != nil {
		return err
	}
	if err := f.Truncate(info.Size()); err != nil {
		return err
	}
	if hasHoles := taken < info.Size(); hasHoles || info.Size() == 0 {
		return nil
	}
	return f.Allocate(0, info.Size())
}

// syncSuccessor uses fsync, because fdatasync may leave out the owner and the time.
func (f *File) syncSuccessor() error {
	if err := f.dir.root.Chtimes(f.dir.path(f.name), time.Time{}, f.replaces.ModTime()); err != nil {
		return err
	}
	return f.File.Sync()
}
