package mappedfile

import (
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// RemoveAside removes the temporary files that a killed process left. Only the store's writer may call it.
func RemoveAside(fsys FS) error {
	entries, err := fsys.ReadDir(".")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.IsDir() { // a folder on a separate disk holds its own temporary files
			err = removeAside(fsys, e.Name())
		} else {
			err = removeOne(fsys, ".", e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func removeAside(fsys FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil // the code that needs the folder reports the error
	}
	for _, e := range entries {
		if err := removeOne(fsys, dir, e); err != nil {
			return err
		}
	}
	return nil
}

func removeOne(fsys FS, dir string, e fs.DirEntry) error {
	name := path.Join(dir, e.Name())
	switch {
	case !strings.HasPrefix(e.Name(), layout.AsidePrefix):
	case e.Type().IsRegular():
		return fsys.Remove(name)
	case e.IsDir():
		if err := fsys.Remove(path.Join(name, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		_ = fsys.Remove(name) // it may have gone with its file, or belong to somebody else
	}
	return nil
}
