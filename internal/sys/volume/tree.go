package volume

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// GiveTree changes the owner of the entry name of a directory, and of everything below that entry.
func (a Owner) GiveTree(dir, name string) error {
	if a == (Owner{}) {
		return nil
	}
	return giveTree(dir, name, func(string) Owner { return a })
}

// GiveCopy gives the copy of a store to the store's account. The copy of a file that a symbolic link has led to, or that
// not everybody may read, gets that file's owner instead. The store's account may have no right to read it.
func GiveCopy(store, copied string) error {
	a := OwnerOfStore(store)
	if a == (Owner{}) {
		return nil
	}
	inside, err := filepath.EvalSymlinks(store)
	if err != nil {
		return err
	}
	copied = filepath.Clean(copied)
	top := filepath.Base(copied)
	return giveTree(filepath.Dir(copied), top, func(name string) Owner {
		source := filepath.Join(inside, name[len(top):])
		if info, err := os.Stat(source); err == nil && !info.IsDir() {
			target, _ := filepath.EvalSymlinks(source) // without it, the file counts as linked
			if target != source || info.Mode()&0o004 == 0 {
				return OwnerOf(info)
			}
		}
		return a
	})
}

func giveTree(dir, name string, account func(name string) Owner) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	return errors.Join(giveBelow(root, name, account), root.Close())
}

// giveBelow changes a folder after its entries, so that the new owner cannot rearrange them meanwhile.
func giveBelow(root *os.Root, name string, account func(name string) Owner) error {
	info, err := root.Lstat(name)
	var entries []fs.DirEntry
	if err == nil && info.IsDir() {
		entries, err = fs.ReadDir(root.FS(), name)
	}
	if err != nil {
		return UnlessMissing(err)
	}
	for _, e := range entries {
		if err := giveBelow(root, path.Join(name, e.Name()), account); err != nil {
			return err
		}
	}
	return account(name).giveIf(root, name, func(fs.FileInfo) bool { return true })
}
