package osfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// nearlyFull is the usage ratio at which a disk is skipped for new files, as in RocketMQ.
const nearlyFull = 0.85

// place is one directory of a [Folder].
type place struct {
	dir      string
	readOnly bool
	files    atomic.Pointer[Dir] // nil until the directory exists
}

// splitFS presents a store's root and a [Folder] as one directory tree.
type splitFS struct {
	*Dir   // the root
	folder string
	opts   Options
	places []*place // sorted by directory; the order decides where new files go
}

// openElsewhere combines root with the folder in o.Elsewhere.
func openElsewhere(root *Dir, o *Options) (FS, error) {
	d := &splitFS{Dir: root, folder: o.Elsewhere.Name, opts: *o}
	for _, dir := range o.Elsewhere.Dirs {
		d.places = append(d.places, &place{dir: filepath.Clean(dir)})
	}
	for _, dir := range o.Elsewhere.ReadOnly {
		d.places = append(d.places, &place{dir: filepath.Clean(dir), readOnly: true})
	}
	slices.SortFunc(d.places, func(a, b *place) int { return strings.Compare(a.dir, b.dir) })
	for _, p := range d.places {
		if _, err := os.Stat(p.dir); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := d.open(p); err != nil {
			return nil, errors.Join(err, d.Close())
		}
	}
	return d, nil
}

func (d *splitFS) open(p *place) error {
	files, err := openRoot(p.dir, d.folder, d.account, &d.opts)
	if err == nil {
		p.files.Store(files)
	}
	return err
}

// Close closes all directories.
func (d *splitFS) Close() error {
	errs := []error{d.Dir.Close()}
	for _, files := range d.layers() {
		errs = append(errs, files.Close())
	}
	return errors.Join(errs...)
}

// layers returns the folder's existing directories.
func (d *splitFS) layers() []*Dir {
	all := make([]*Dir, 0, len(d.places))
	for _, p := range d.places {
		if files := p.files.Load(); files != nil {
			all = append(all, files)
		}
	}
	return all
}

// within reports whether name is the folder or a path inside it.
func (d *splitFS) within(name string) bool {
	name = path.Clean(name)
	return name == d.folder || strings.HasPrefix(name, d.folder+"/")
}

// Holder returns the layer that contains a file, or nil.
func (d *splitFS) Holder(name string) *Dir {
	if !d.within(name) {
		return d.Dir
	}
	for _, files := range d.layers() {
		if _, err := files.root.Lstat(files.path(name)); !errors.Is(err, fs.ErrNotExist) {
			return files
		}
	}
	return nil
}

func (d *splitFS) OpenFile(name string, flag int, perm fs.FileMode) (*File, error) {
	files := d.Holder(name)
	if files == nil && flag&os.O_CREATE != 0 {
		if err := d.MkdirAll(d.folder, perm); err != nil { // the list may include a new directory
			return nil, err
		}
		files = d.choose(name)
	}
	if files == nil {
		return nil, notThere("open", name)
	}
	return files.OpenFile(name, flag, perm)
}

// choose returns the layer for a new file. As in RocketMQ, the segment's number indexes the sorted directories whose disks
// are not nearly full.
func (d *splitFS) choose(name string) *Dir {
	if replaced, ok := strings.CutSuffix(name, layout.Partial); ok && d.Holder(replaced) != nil { // a rename cannot leave its layer
		return d.Holder(replaced)
	}
	size := d.segmentSize()
	var all, roomy []*Dir
	for _, p := range d.places {
		files := p.files.Load()
		if files == nil || p.readOnly {
			continue
		}
		all = append(all, files)
		u, err := files.Usage()
		hasRoom := err == nil && u.Ratio() <= nearlyFull && u.Total-u.Used >= size
		if hasRoom || err != nil { // a disk that cannot be measured gets its turn too
			roomy = append(roomy, files)
		}
	}
	if len(roomy) == 0 {
		roomy = all
	}
	if len(roomy) == 0 {
		return nil
	}
	number := int64(0)
	if start, ok := d.opts.SegmentStart(path.Base(name)); ok && size > 0 {
		number = start / size
	}
	return roomy[number%int64(len(roomy))]
}

// segmentSize returns the length in bytes of the longest segment, or 0 if there is none.
func (d *splitFS) segmentSize() (size int64) {
	entries, err := d.ReadDir(d.folder)
	if err != nil {
		return 0
	}
	for _, e := range entries {
		if _, ok := d.opts.SegmentStart(e.Name()); !ok || !e.Type().IsRegular() {
			continue
		}
		if info, err := e.Info(); err == nil {
			size = max(size, info.Size())
		}
	}
	return size
}

// MkdirAll creates a directory. For the split folder, it creates the directories behind it.
func (d *splitFS) MkdirAll(name string, perm fs.FileMode) error {
	if !d.within(name) {
		return d.Dir.MkdirAll(name, perm)
	}
	if d.readOnly {
		return ReadOnlyError("mkdir", name)
	}
	for _, p := range d.places {
		if p.files.Load() == nil && !p.readOnly {
			if err := d.open(p); err != nil {
				return err
			}
		}
	}
	return d.logLock.extend(d.folder, d.layers()...)
}

// Rename renames a file within one layer. Between layers it returns a cross-device error.
func (d *splitFS) Rename(oldname, newname string) error {
	from := d.Holder(oldname)
	switch {
	case from == nil:
		return notThere("rename", oldname)
	case d.within(oldname) != d.within(newname):
		return &os.LinkError{Op: "rename", Old: oldname, New: newname, Err: syscall.EXDEV}
	}
	return from.Rename(oldname, newname)
}

// Lock also locks the folder's directories.
func (d *splitFS) Lock(name string) (io.Closer, error) {
	file, err := d.lockNamed(name)
	if err != nil {
		return nil, err
	}
	return d.logLock.take(file, d.folder, d.layers()...)
}

func (d *splitFS) Remove(name string) error {
	files := d.Holder(name)
	if files == nil {
		return notThere("remove", name)
	}
	return files.Remove(name)
}

// ReadDir merges the folder's directories into one listing, and includes the folder when it lists the root.
func (d *splitFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if !d.within(name) {
		entries, err := d.Dir.ReadDir(name)
		if err != nil || path.Clean(name) != "." {
			return entries, err
		}
		return d.withFolder(entries)
	}
	found := false
	list := func(files *Dir) ([]fs.DirEntry, error) {
		entries, err := files.ReadDir(name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		found = true
		return entries, err
	}
	all, err := fileinfo.Merge(d.layers(), list, func(file string, first, second *Dir) error {
		if _, isSegment := d.opts.SegmentStart(file); !isSegment {
			return nil
		}
		return d.corrupt(path.Join(name, file), fmt.Errorf(
			"the file exists in both %s and %s: move the wrong one away", first.root.Name(), second.root.Name()))
	})
	if !found {
		return nil, notThere("open", name)
	}
	return all, err
}

// withFolder adds the folder to the root's entries, replacing an entry of the same name.
func (d *splitFS) withFolder(entries []fs.DirEntry) ([]fs.DirEntry, error) {
	layers := d.layers()
	if len(layers) == 0 {
		return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == d.folder }), nil
	}
	info, err := layers[0].root.Stat(".")
	if err != nil {
		return nil, err
	}
	return fileinfo.With(entries, fileinfo.Renamed(info, d.folder)), nil
}

func (d *splitFS) SyncDir(name string) error {
	if !d.within(name) {
		return d.Dir.SyncDir(name)
	}
	for _, files := range d.layers() {
		if err := files.SyncDir(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// SyncAll syncs the file systems of all directories, if the operating system supports that.
func (d *splitFS) SyncAll() error {
	err := d.Dir.SyncAll()
	for _, files := range d.layers() {
		if err == nil {
			err = files.SyncAll()
		}
	}
	return err
}

// FolderUsage returns the usage of the folder's emptiest disk, as RocketMQ does.
func (d *splitFS) FolderUsage(name string) (Usage, error) {
	if !d.within(name) {
		return d.Dir.FolderUsage(name)
	}
	var least Usage
	var failed error
	for _, p := range d.places {
		files := p.files.Load()
		if files == nil || p.readOnly {
			continue
		}
		u, err := files.Usage()
		if err != nil {
			failed = err
		} else if least.Total == 0 || u.Ratio() < least.Ratio() {
			least = u
		}
	}
	if least.Total > 0 || failed != nil {
		return least, failed
	}
	return d.Usage()
}

// Linked reports whether a file has another hard link, for example in a snapshot.
func (d *splitFS) Linked(name string) bool {
	files := d.Holder(name)
	return files != nil && files.Linked(name)
}
