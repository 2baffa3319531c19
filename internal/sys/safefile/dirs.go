package safefile

import (
	"io/fs"
	"path"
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
