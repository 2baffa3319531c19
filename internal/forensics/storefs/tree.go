package storefs

import (
	"context"
	"errors"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// Tree reads the files of a store. It keeps no file open between calls.
type Tree struct {
	// FS has the store directory as its root.
	FS fs.FS
	// Followed, if not nil, is called for each symbolic link that List resolves.
	Followed func(name string)
}

// Clean reports whether the store was stopped cleanly. If not, a broker is running on it or was killed.
func (t Tree) Clean() bool { return !t.Exists(layout.Abort) }

// Entry is a folder entry with symbolic links resolved.
type Entry struct {
	Name string
	Info fs.FileInfo
}

// List returns the entries of a folder sorted by name, or none if the folder is missing. It skips entries that
// disappear meanwhile, and the lost+found of a volume.
func (t Tree) List(dir string) ([]Entry, error) {
	names, err := volume.ReadDir(t.FS, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	entries := make([]Entry, 0, len(names))
	for _, n := range names {
		if n.IsDir() {
			entries = append(entries, Entry{n.Name(), fileinfo.Folder(n.Name())}) // saves a system call per topic and queue
			continue
		}
		info, err := n.Info()
		if err == nil && info.Mode().Type() == fs.ModeSymlink {
			if target, err := fs.Stat(t.FS, path.Join(dir, n.Name())); err == nil {
				info = target // a broken link keeps its own info
				if t.Followed != nil {
					t.Followed(path.Join(dir, n.Name()))
				}
			}
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		default:
			entries = append(entries, Entry{n.Name(), info})
		}
	}
	return entries, nil
}

// NotRegular describes what was found instead of a regular file.
func NotRegular(info fs.FileInfo) string {
	switch {
	case info.IsDir():
		return "a folder instead of a regular file"
	case info.Mode().Type() == fs.ModeSymlink:
		return "a broken link instead of a regular file"
	}
	return "not a regular file"
}

// Exists reports whether a file or folder exists.
func (t Tree) Exists(name string) bool {
	_, err := fs.Stat(t.FS, name)
	return err == nil
}

// Files returns the paths of the store's regular files. Most limits their number.
func (t Tree) Files(ctx context.Context, most int) ([]string, error) {
	var names []string
	err := fs.WalkDir(t.FS, ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case len(names) == most:
			return fs.SkipAll
		case err == nil && e.Type().IsRegular():
			names = append(names, name)
		}
		return nil // skip folders that cannot be listed
	})
	return names, err
}
