package mappedfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

// CreateSuccessor creates a temporary file of zeros that can be renamed to name. It has that file's size, owner and mode,
// and reserved blocks unless that file has holes. Its Sync also gives it that file's modification time.
func (d *osFS) CreateSuccessor(name string) (File, error) {
	if d.readOnly {
		return nil, refuse("open", name)
	}
	info, err := d.stat(name)
	if err != nil {
		return nil, d.located(name, err)
	}
	aside := d.asideOf(name, info)
	f, err := d.openRegular(aside, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	s := successor{&osFile{File: f, dir: d, name: aside}, info.ModTime()}
	if err := s.resemble(info); err != nil {
		return nil, errors.Join(err, f.Close(), d.Remove(aside))
	}
	return s, nil
}

// CreateSuccessor creates the file in the directory that holds name.
func (d *splitFS) CreateSuccessor(name string) (File, error) {
	files := d.holder(name)
	if files == nil {
		return nil, notThere("open", name)
	}
	return files.CreateSuccessor(name)
}

// successor is a file that will replace another.
type successor struct {
	*osFile
	modified time.Time
}

func (s successor) resemble(info fs.FileInfo) error {
	if err := copyOwner(s.File, info); err != nil {
		return fmt.Errorf("%w: run this as the owner of %s", err, info.Name())
	}
	if err := errors.Join(s.Chmod(info.Mode().Perm()), s.Truncate(info.Size())); err != nil || hasHoles(info) || info.Size() == 0 {
		return err
	}
	return s.Allocate(0, info.Size())
}

// Sync uses fsync, because fdatasync may leave out the owner and the time.
func (s successor) Sync() error {
	return errors.Join(s.dir.root.Chtimes(s.dir.path(s.name), time.Time{}, s.modified), s.File.Sync())
}
