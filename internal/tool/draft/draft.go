// Package draft lets code change a store without touching it, and then lists the changes.
//
// A repair must be undoable byte for byte, and must change nothing if it fails. Its recovery, however, writes through mappings, and
// nobody can save the old bytes before such a write. Copying the store first would need the disk twice. So the repair runs on a draft:
//
//   - Names live in memory. Each entry remembers its path in the store, so a rename or a removal costs nothing.
//   - A file of the store is written through a private mapping. Only the changed pages need memory.
//   - A new file lives in a scratch directory. So does a file of the store that has grown.
//
// Nothing of a draft is durable, and the store must not change while the draft is open.
package draft

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// FS is a draft of a store. It implements [mappedfile.FS].
type FS struct {
	store, scratch mappedfile.FS

	mu        sync.Mutex // guards the following, and all entries
	root      *entry
	originals []*entry // the files of the store in the folders that were listed
	made      int      // scratch files
}

// entry is a file or a folder of a draft.
type entry struct {
	origin   string            // the path in the store, or ""
	listed   fs.DirEntry       // as the store has listed it, or nil
	children map[string]*entry // nil for a file, and until a folder of the store is listed
	content
}

func (e *entry) isDir() bool { return e.children != nil || e.listed != nil && e.listed.IsDir() }

// New returns a draft of a store, which it only reads. It creates files in scratch, and the caller removes those.
func New(store, scratch mappedfile.FS) *FS {
	return &FS{store: store, scratch: scratch, root: &entry{origin: "."}}
}

// list returns the entries of a folder.
func (d *FS) list(e *entry) (map[string]*entry, error) {
	if e.children != nil {
		return e.children, nil
	}
	if e.origin == "" {
		return nil, syscall.ENOTDIR
	}
	all, err := d.store.ReadDir(e.origin)
	if err != nil {
		return nil, err
	}
	e.children = make(map[string]*entry, len(all))
	for _, listed := range all {
		child := &entry{origin: path.Join(e.origin, listed.Name()), listed: listed}
		e.children[listed.Name()] = child
		if !listed.IsDir() {
			d.originals = append(d.originals, child)
		}
	}
	return e.children, nil
}

// siblings returns the entries of the folder that holds a name.
func (d *FS) siblings(name string) (map[string]*entry, error) {
	if !fs.ValidPath(name) {
		return nil, fs.ErrInvalid
	}
	parent, err := d.find(path.Dir(name))
	if err != nil {
		return nil, err
	}
	return d.list(parent)
}

func (d *FS) find(name string) (*entry, error) {
	if name == "." {
		return d.root, nil
	}
	siblings, err := d.siblings(name)
	if err != nil {
		return nil, err
	}
	if e := siblings[path.Base(name)]; e != nil {
		return e, nil
	}
	return nil, fs.ErrNotExist
}

// locked runs an operation on a name, and adds both to its error.
func (d *FS) locked(op, name string, do func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := do()
	if _, named := errors.AsType[*fs.PathError](err); err == nil || named || errors.Is(err, io.EOF) {
		return err
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// OpenFile implements [mappedfile.FS].
func (d *FS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	f := &file{d: d, name: name}
	err := d.locked("open", name, func() error {
		siblings, err := d.siblings(name)
		if err != nil {
			return err
		}
		f.entry = siblings[path.Base(name)]
		switch {
		case f.entry == nil && flag&os.O_CREATE == 0:
			return fs.ErrNotExist
		case f.entry == nil:
			f.entry = &entry{}
			if err := f.create(perm); err != nil {
				return err
			}
			siblings[path.Base(name)] = f.entry
			return nil
		case flag&os.O_EXCL != 0:
			return fs.ErrExist
		case f.isDir():
			return syscall.EISDIR
		}
		if err := f.open(); err != nil || flag&os.O_TRUNC == 0 {
			return err
		}
		return f.resize(0)
	})
	if err != nil {
		_ = f.Close() // it has written nothing
		return nil, err
	}
	return f, nil
}

// newName returns an unused name in the scratch directory.
func (d *FS) newName() string {
	d.made++
	return strconv.Itoa(d.made)
}

// MkdirAll implements [mappedfile.FS].
func (d *FS) MkdirAll(name string, _ fs.FileMode) error {
	return d.locked("mkdir", name, func() error { return d.makeDirs(path.Clean(name)) })
}

func (d *FS) makeDirs(name string) error {
	e, err := d.find(name)
	if err == nil {
		_, err = d.list(e)
		return err
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.makeDirs(path.Dir(name)); err != nil {
		return err
	}
	siblings, err := d.siblings(name)
	if err == nil {
		siblings[path.Base(name)] = &entry{children: map[string]*entry{}}
	}
	return err
}

// Rename implements [mappedfile.FS].
func (d *FS) Rename(from, to string) error {
	return d.locked("rename", from, func() error {
		e, err := d.find(from)
		if err != nil || from == to {
			return err
		}
		target, err := d.siblings(to)
		if err != nil {
			return err
		}
		if err := d.remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		source, err := d.siblings(from)
		delete(source, path.Base(from))
		target[path.Base(to)] = e
		return err
	})
}

// Remove implements [mappedfile.FS].
func (d *FS) Remove(name string) error {
	return d.locked("remove", name, func() error { return d.remove(name) })
}

func (d *FS) remove(name string) error {
	e, err := d.find(name)
	if err == nil && e.isDir() {
		_, err = d.list(e)
	}
	if err != nil {
		return err
	}
	if len(e.children) > 0 {
		return syscall.ENOTEMPTY
	}
	siblings, err := d.siblings(name)
	delete(siblings, path.Base(name))
	if e.own != "" {
		_ = d.scratch.Remove(e.own) // a leftover only costs space
	}
	return err
}

// ReadDir implements [mappedfile.FS].
func (d *FS) ReadDir(name string) (all []fs.DirEntry, err error) {
	err = d.locked("readdir", name, func() error {
		e, err := d.find(name)
		if err != nil {
			return err
		}
		children, err := d.list(e)
		for _, child := range slices.Sorted(maps.Keys(children)) {
			all = append(all, children[child].dirEntry(child))
		}
		return err
	})
	return all, err
}

func (e *entry) dirEntry(name string) fs.DirEntry {
	isAsListed := e.listed != nil && e.listed.Name() == name && e.modified.IsZero()
	switch {
	case isAsListed:
		return e.listed
	case e.isDir():
		return fs.FileInfoToDirEntry(fileinfo.Folder(name))
	case e.modified.IsZero():
		if info, err := e.listed.Info(); err == nil {
			return fs.FileInfoToDirEntry(fileinfo.Renamed(info, name))
		}
	}
	return fs.FileInfoToDirEntry(fileinfo.New(name, e.size, e.perm, e.modified))
}

// SyncDir implements [mappedfile.FS].
func (d *FS) SyncDir(name string) error {
	return d.locked("sync", name, func() error {
		_, err := d.find(name)
		return err
	})
}

// Lock locks nothing, because the owner of the draft holds the store's lock.
func (d *FS) Lock(name string) (io.Closer, error) {
	return d.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
}

// BootID returns that of the store; see [mappedfile.BootID].
func (d *FS) BootID() string { return mappedfile.BootID(d.store) }

// Close frees the memory of the changes. All files and mappings of the draft must be closed.
func (d *FS) Close() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.originals {
		err = errors.Join(err, e.dropView())
	}
	return err
}
