// Package volume handles what root leaves on a store's volume.
//
// A file system keeps the folder lost+found at its top. That folder belongs to root, and may appear in a store directory, in any
// of its top-level folders, and in the target of a command.
//
// An [Owner] receives the files that root creates. The owner changes only through an open file, and never for symbolic links,
// their targets or hard-linked files. In a process that is not root, and on Windows, no owner changes.
package volume

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// LostAndFound is the folder's name.
const LostAndFound = "lost+found"

// List calls readDir and leaves out the lost+found of a file system. That is one that may not be read, is empty, or holds
// only what fsck has put there.
func List(readDir func(name string) ([]fs.DirEntry, error), dir string) ([]fs.DirEntry, error) {
	entries, err := readDir(dir)
	i := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() == LostAndFound && e.IsDir() })
	if err != nil || i < 0 {
		return entries, err
	}
	inside, err := readDir(path.Join(dir, LostAndFound))
	notFromFsck := func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), "#") }
	onlyFromFsck := err == nil && !slices.ContainsFunc(inside, notFromFsck)
	if onlyFromFsck || errors.Is(err, fs.ErrPermission) {
		entries = slices.Concat(entries[:i], entries[i+1:])
	}
	return entries, nil
}

// ReadDir is [List] for an [fs.FS].
func ReadDir(fsys fs.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := List(func(name string) ([]fs.DirEntry, error) { return fs.ReadDir(fsys, name) }, dir)
	if errors.Is(err, fs.ErrNotExist) && BlockedByFile(fsys, dir, err) {
		err = &fs.PathError{Op: "open", Path: dir, Err: ErrNotFolder}
	}
	return entries, err
}

// RemoveAll is like [os.RemoveAll], but only empties a folder that is the top of a volume.
func RemoveAll(dir string) error {
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() {
		return os.RemoveAll(dir)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	entries, err := ReadDir(root.FS(), ".")
	for _, e := range entries {
		err = errors.Join(err, root.RemoveAll(e.Name()))
	}
	if err := errors.Join(err, root.Close()); err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dir, LostAndFound)); err == nil {
		return nil
	}
	if err := os.Remove(dir); !errors.Is(err, syscall.EBUSY) {
		return err
	}
	return nil
}
