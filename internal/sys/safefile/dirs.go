package safefile

import (
	"io/fs"
	"path"
	"slices"
)

// DirMaker is the part of a store's file layer that [MakeDirs] needs.
type DirMaker interface {
	MkdirAll(name string, perm fs.FileMode) error
	SyncDir(name string) error
}

// MakeDirs durably creates folders of a store, with their parents. Creating a file later syncs only its own folder.
func MakeDirs(fsys DirMaker, perm fs.FileMode, dirs ...string) error {
	for _, dir := range dirs {
		if err := fsys.MkdirAll(dir, perm); err != nil {
			return err
		}
	}
	synced := map[string]bool{}
	for _, dir := range dirs {
		for parent := path.Dir(dir); !synced[parent]; parent = path.Dir(parent) {
			if err := fsys.SyncDir(parent); err != nil {
				return err
			}
			synced[parent] = true
		}
	}
	return nil
}

// Lister is the part of a store's file layer that [ModeOfCopy] needs.
type Lister interface {
	ReadDir(name string) ([]fs.DirEntry, error)
}

// ModeOfCopy returns the mode for a copy of a store's file: 0640, or 0600 unless the group can read the file and its folders.
func ModeOfCopy(fsys Lister, name string) fs.FileMode {
	for need := fs.FileMode(0o040); name != path.Dir(name); name, need = path.Dir(name), 0o010 {
		entries, _ := fsys.ReadDir(path.Dir(name)) // an unknown mode counts as private
		i := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() == path.Base(name) })
		if i < 0 {
			return 0o600
		}
		if info, err := entries[i].Info(); err != nil || info.Mode()&need == 0 {
			return 0o600
		}
	}
	return 0o640
}
