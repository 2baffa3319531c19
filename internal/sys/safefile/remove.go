package safefile

import (
	"cmp"
	"errors"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// Remover is the part of a store's file layer that [Remove] and [RemoveAll] need.
type Remover interface {
	ReadDir(name string) ([]fs.DirEntry, error)
	Remove(name string) error
	SyncDir(name string) error
}

// Remove durably removes a file or an empty folder, which may be missing.
func Remove(fsys Remover, name string) error {
	if err := fsys.Remove(name); err != nil {
		return volume.UnlessMissing(err)
	}
	return fsys.SyncDir(path.Dir(name))
}

// RemoveAll durably removes a folder, which may be missing. After a failure it still removes the other entries.
func RemoveAll(fsys Remover, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			err = cmp.Or(err, RemoveAll(fsys, name))
		} else {
			err = cmp.Or(err, volume.UnlessMissing(fsys.Remove(name)))
		}
	}
	if err != nil {
		return err
	}
	return Remove(fsys, dir)
}
