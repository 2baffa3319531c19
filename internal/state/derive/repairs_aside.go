package derive

import (
	"cmp"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// AsideDir beside a journal holds the files that the repair has moved out of the store, under their former paths.
const AsideDir = "aside"

// SetAside returns the files that each repair has moved out of the store, oldest repair first. It skips what it cannot read.
func SetAside(fsys mappedfile.FS) (all []mappedfile.FS) {
	dirs, _ := JournalDirs(fsys)
	slices.SortFunc(dirs, func(a, b string) int { // by their numbers
		a, b = path.Base(a), path.Base(b)
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
	for _, dir := range dirs {
		all = append(all, Sub(fsys, path.Join(dir, AsideDir)))
	}
	return all
}

// Sub returns a folder of a store as a store of its own.
func Sub(fsys mappedfile.FS, dir string) mappedfile.FS { return subFS{fsys, dir} }

type subFS struct {
	mappedfile.FS
	dir string
}

func (s subFS) path(name string) string { return path.Join(s.dir, name) }
func (s subFS) MkdirAll(name string, perm fs.FileMode) error {
	return s.FS.MkdirAll(s.path(name), perm)
}

func (s subFS) Rename(from, to string) error               { return s.FS.Rename(s.path(from), s.path(to)) }
func (s subFS) Remove(name string) error                   { return s.FS.Remove(s.path(name)) }
func (s subFS) ReadDir(name string) ([]fs.DirEntry, error) { return s.FS.ReadDir(s.path(name)) }
func (s subFS) Lock(name string) (io.Closer, error)        { return s.FS.Lock(s.path(name)) }
func (s subFS) SyncDir(name string) error                  { return s.FS.SyncDir(s.path(name)) }

func (s subFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	return s.FS.OpenFile(s.path(name), flag, perm)
}
