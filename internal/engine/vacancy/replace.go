package vacancy

import (
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Replace lets fill write a store into a directory, and leaves the mark unless fill succeeds. fill removes the files that it does
// not want, and makes the others durable. The caller holds the writer's lock, and has found the directory [Content.Replaceable].
func Replace(fsys mappedfile.FS, fill func(to mappedfile.FS) error) error {
	mark, err := fsys.OpenFile(layout.Restore, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	if err := mark.Close(); err != nil {
		return err
	}
	if err := fsys.SyncDir("."); err != nil {
		return err
	}
	if err := fill(viewOf(fsys)); err != nil {
		return err
	}
	return safefile.Remove(fsys, layout.Restore)
}

// Clear is [Replace] with nothing.
func Clear(fsys mappedfile.FS) error {
	return Replace(fsys, func(to mappedfile.FS) error {
		entries, err := to.ReadDir(".")
		for _, e := range entries {
			switch {
			case err != nil:
			case e.IsDir(), e.Name() == layout.CommitLog:
				err = safefile.RemoveAll(to, e.Name())
			default:
				err = safefile.Remove(to, e.Name())
			}
		}
		return err
	})
}

// view shows a marked directory as an ordinary one that nobody has locked.
type view struct{ mappedfile.FS }

// osView is the view of a directory of the operating system. It passes on what a restore asks of such a directory.
type osView struct {
	view
	safefile.Device
	held
}

func viewOf(fsys mappedfile.FS) mappedfile.FS {
	if device, ok := fsys.(safefile.Device); ok {
		return osView{view: view{fsys}, Device: device}
	}
	return view{fsys}
}

// held stands for something that the caller of Replace closes.
type held struct{}

func (held) Close() error { return nil }

// Lock implements mappedfile.FS.
func (v view) Lock(name string) (io.Closer, error) {
	if name == layout.Lock {
		return held{}, nil
	}
	return v.FS.Lock(name)
}

// OpenFile implements mappedfile.FS.
func (v view) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if name == layout.Restore {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return v.FS.OpenFile(name, flag, perm)
}

// ReadDir implements mappedfile.FS.
func (v view) ReadDir(dir string) ([]fs.DirEntry, error) {
	entries, err := list(v.FS, dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return path.Join(dir, e.Name()) == layout.Restore }), err
}

// Remove implements mappedfile.FS. It spares the lock, the operator's access rules, and whatever no store has at its top.
// It also spares the folders at the top, each of which may be a volume or a link to one.
func (v view) Remove(name string) error {
	top, _, _ := strings.Cut(name, "/")
	switch row := layout.Of(top); {
	case name == layout.Lock, name == layout.AccessRules, !row.Known():
		return nil
	case name == top && row.Is(layout.Folder):
		if v.isRealFolder(name) {
			_ = v.FS.Remove(name) // it fails for a volume
		}
		return nil
	}
	return v.FS.Remove(name)
}

// isRealFolder reports whether a name at the top is a folder of this directory. The log may be a link, or lie elsewhere.
func (v view) isRealFolder(name string) bool {
	entries, _ := v.FS.ReadDir(".") // in doubt, the folder stays
	return name != layout.CommitLog && slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name && e.IsDir() })
}
