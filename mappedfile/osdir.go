package mappedfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"github.com/edsrzf/mmap-go"

	"github.com/rocketstore/rocketstore/internal/fileinfo"
	"github.com/rocketstore/rocketstore/internal/owner"
	"github.com/rocketstore/rocketstore/internal/volume"
)

// DirOptions configure [OpenDir]. Nil means the defaults.
type DirOptions struct {
	// ReadOnly makes every write return [ErrReadOnly]. A missing directory is not created.
	ReadOnly bool
	// DirMode is the mode of a newly created directory. Default 0750.
	DirMode fs.FileMode
	// Elsewhere optionally places one folder in other directories, for example on separate disks.
	Elsewhere *Folder
}

// OpenDir returns the file layer for an operating system directory, creating it unless ReadOnly is set. Names and symbolic
// links cannot escape the directory; only DirOptions.Elsewhere leads outside. The result is also an io.Closer. Open files
// stay usable after it is closed.
//
// If the process is root, new files and folders get the owner and the group of the store. A new directory gets those of
// its parent.
func OpenDir(dir string, o *DirOptions) (FS, error) {
	var opts DirOptions
	if o != nil {
		opts = *o
	}
	if opts.DirMode == 0 {
		opts.DirMode = 0o750
	}
	d, err := openRoot(dir, "", owner.OfStore(dir), &opts)
	if err != nil || opts.Elsewhere == nil {
		return d, err
	}
	return openElsewhere(d, &opts)
}

// openRoot opens a directory, creating it unless ReadOnly is set. Its files appear in the store's folder named by under.
func openRoot(dir, under string, account owner.Account, o *DirOptions) (*osFS, error) {
	if !o.ReadOnly {
		if err := makeRoot(dir, account, o.DirMode); err != nil {
			return nil, err
		}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &osFS{root: root, anchor: openAnchor(root), under: under, readOnly: o.ReadOnly, account: account}, nil
}

// makeRoot creates dir durably.
func makeRoot(dir string, account owner.Account, mode fs.FileMode) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := account.MkdirAll(dir, mode); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(filepath.Clean(dir)))
	if err != nil {
		return err
	}
	return errors.Join(syncDir(parent), parent.Close())
}

type osFS struct {
	root     *os.Root
	anchor   anchor
	under    string // the store's folder that this directory represents; "" for the whole store
	readOnly bool
	account  owner.Account // of new files

	logLock   logLock
	newCopies sync.Map // the names of the copies from unshare whose rename is not durable yet
}

// path converts a name in the store to a path relative to root.
func (d *osFS) path(name string) string {
	if d.under != "" {
		name = path.Join(".", strings.TrimPrefix(path.Clean(name), d.under))
	}
	return filepath.FromSlash(name)
}

func (d *osFS) Close() error {
	d.anchor.close()
	return d.root.Close()
}

// openInRoot opens a file or folder that lies inside the directory.
func (d *osFS) openInRoot(name string, flag int, perm fs.FileMode) (*os.File, error) {
	if f := d.anchor.open(d.path(name), flag); f != nil {
		return f, nil
	}
	f, err := d.root.OpenFile(d.path(name), flag, perm)
	if err == nil && flag&os.O_CREATE != 0 {
		if err := d.account.GiveIn(d.root, d.path(name)); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, err
}

// stat describes a file or folder that lies inside the directory.
func (d *osFS) stat(name string) (fs.FileInfo, error) {
	if info := d.anchor.stat(d.path(name)); info != nil {
		return info, nil
	}
	return d.root.Stat(d.path(name))
}

func (d *osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	if d.readOnly && flag != os.O_RDONLY {
		return nil, refuse("open", name)
	}
	writes := flag&(os.O_RDWR|os.O_WRONLY) != 0
	if writes {
		if err := d.syncCopyName(name); err != nil {
			return nil, err
		}
	}
	f, info, err := d.openAndStat(name, flag, perm)
	if err == nil && writes && links(info) > 1 {
		f, err = d.unshare(name, f, flag)
	}
	if err != nil {
		return nil, err
	}
	return &osFile{File: f, dir: d, name: name}, nil
}

// openRegular opens a regular file. Any other file type is a [CorruptError]. It does not block on a named pipe.
func (d *osFS) openRegular(name string, flag int, perm fs.FileMode) (*os.File, error) {
	f, _, err := d.openAndStat(name, flag, perm)
	return f, err
}

// openAndStat is openRegular that also describes the file.
func (d *osFS) openAndStat(name string, flag int, perm fs.FileMode) (*os.File, fs.FileInfo, error) {
	f, err := d.openInRoot(name, flag|noWait, perm)
	if err != nil {
		return nil, nil, d.located(name, err)
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = &CorruptError{File: name, Err: fmt.Errorf("is not a regular file but %s", KindOf(info.Mode()))}
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, info, nil
}

// KindOf describes a file type for messages, such as "a folder".
func KindOf(mode fs.FileMode) string {
	switch {
	case mode.IsRegular():
		return "a file"
	case mode.IsDir():
		return "a folder"
	case mode&fs.ModeSymlink != 0:
		return "a symbolic link"
	case mode&fs.ModeNamedPipe != 0:
		return "a named pipe"
	case mode&fs.ModeSocket != 0:
		return "a socket"
	}
	return "a device"
}

// located adds the store's directory to a path error. A path blocked by the wrong file type becomes a [CorruptError].
func (d *osFS) located(name string, err error) error {
	for _, wrong := range []error{syscall.ELOOP, syscall.ENXIO, syscall.EISDIR, syscall.ENOTDIR} {
		if errors.Is(err, wrong) {
			return &CorruptError{File: name, Err: fmt.Errorf("cannot be opened: %w", wrong)}
		}
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return &fs.PathError{Op: e.Op, Path: filepath.Join(d.root.Name(), d.path(name)), Err: e.Err}
	}
	return err
}

// openFolder opens a directory.
func (d *osFS) openFolder(name string) (*os.File, error) {
	f, err := d.openInRoot(name, os.O_RDONLY|onlyFolder, 0)
	if err != nil {
		return nil, d.located(name, err)
	}
	return f, nil
}

func (d *osFS) MkdirAll(name string, perm fs.FileMode) error {
	if d.readOnly {
		return refuse("mkdir", name)
	}
	if err := d.account.MkdirAllIn(d.root, d.path(name), perm); err != nil {
		return d.located(name, err)
	}
	if name == logFolder {
		return d.logLock.extend(logFolder, d)
	}
	return nil
}

func (d *osFS) Rename(oldname, newname string) error {
	if d.readOnly {
		return refuse("rename", oldname)
	}
	return d.root.Rename(d.path(oldname), d.path(newname))
}

func (d *osFS) Remove(name string) error {
	if d.readOnly {
		return refuse("remove", name)
	}
	if err := d.root.Remove(d.path(name)); err != nil {
		return d.located(name, err)
	}
	return nil
}

// ReadDir leaves out the lost+found of a folder that is a volume of its own.
func (d *osFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if path.Clean(name) == "." {
		return d.readDir(name)
	}
	return volume.List(d.readDir, name)
}

func (d *osFS) readDir(name string) ([]fs.DirEntry, error) {
	f, err := d.openFolder(name)
	if err != nil {
		return nil, err
	}
	infos, err := f.Readdir(-1) // ReadDir would look up each entry later, by a path outside the root's control
	entries := make([]fs.DirEntry, len(infos))
	for i, info := range infos {
		entries[i] = fs.FileInfoToDirEntry(info)
	}
	fileinfo.Sort(entries)
	return entries, errors.Join(err, f.Close())
}

func (d *osFS) SyncDir(name string) error {
	if d.readOnly {
		return refuse("sync", name)
	}
	f, err := d.openFolder(name)
	if err != nil {
		return err
	}
	return errors.Join(syncDir(f), f.Close())
}

func refuse(op, name string) error { return &fs.PathError{Op: op, Path: name, Err: ErrReadOnly} }

type osFile struct {
	*os.File
	dir  *osFS
	name string
}

func (f *osFile) Name() string { return f.name }

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) Allocate(off, n int64) error {
	if err := allocate(f.File, off, n); err != nil {
		return &fs.PathError{Op: "allocate", Path: f.name, Err: err}
	}
	return nil
}

func (f *osFile) Sync() error { return syncFile(f.File) }

func (f *osFile) NextData(off int64) (int64, bool) { return nextData(f.File, off) }

func (f *osFile) Map(size int64, access Access) (Mapping, error) {
	have, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size <= 0 || size > have || int64(int(size)) != size {
		return nil, &fs.PathError{Op: "map", Path: f.name, Err: fmt.Errorf("cannot map %d of %d bytes", size, have)}
	}
	prot := mmap.RDONLY
	if access == ReadWrite {
		prot = mmap.RDWR
	}
	m, err := mmap.MapRegion(f.File, int(size), prot, 0, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "map", Path: f.name, Err: err}
	}
	mapping := &osMapping{m: m, name: f.name}
	if runtime.GOOS == "darwin" {
		mapping.file = f
	}
	return mapping, nil
}

type osMapping struct {
	m    mmap.MMap
	name string
	// file is set where msync leaves the bytes in the drive's cache. On macOS only F_FULLFSYNC, the sync of a file, empties it.
	file *osFile
}

func (m *osMapping) Bytes() []byte { return m.m }

func (m *osMapping) SyncRange(off, n int) error {
	if n <= 0 {
		return nil
	}
	page := os.Getpagesize()
	lo := off / page * page
	if err := msync(m.m, lo, min((off+n+page-1)/page*page, len(m.m))); err != nil {
		return &fs.PathError{Op: "msync", Path: m.name, Err: err}
	}
	if m.file == nil {
		return nil
	}
	if err := m.file.Sync(); !errors.Is(err, fs.ErrClosed) && !errors.Is(err, syscall.EBADF) {
		return err
	}
	return syncNamed(m.file.dir, m.name) // a mapping may outlive its file
}

func (m *osMapping) Advise(off, n int, a Advice) error {
	page := os.Getpagesize()
	lo, hi := off/page*page, min((off+n+page-1)/page*page, len(m.m))
	if lo >= hi {
		return nil
	}
	if err := advise(m.m[lo:hi], a); err != nil {
		return &fs.PathError{Op: "madvise", Path: m.name, Err: err}
	}
	return nil
}

func (m *osMapping) Unmap() error {
	if m.m == nil {
		return nil
	}
	return m.m.Unmap()
}
