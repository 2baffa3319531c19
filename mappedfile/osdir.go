package mappedfile

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// DirOptions configure [OpenDir]. Nil means the defaults.
type DirOptions struct {
	// ReadOnly makes every write return [ErrReadOnly]. A missing directory is not created.
	ReadOnly bool
	// Elsewhere optionally places one folder in other directories, for example on separate disks.
	Elsewhere *Folder
}

// Folder describes a top-level folder of a store whose files are spread over other directories.
type Folder struct {
	// Name is the folder's name in the store.
	Name string
	// Dirs receive new files in turn. A nearly full disk is skipped while another has room. Missing directories are
	// created with the first new file.
	Dirs []string
	// ReadOnly lists further directories that hold files but receive no new ones.
	ReadOnly []string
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
	d, err := osfs.Open(dir, osfs.Options{
		ReadOnly:     opts.ReadOnly,
		DirMode:      dirPerm,
		Elsewhere:    (*osfs.Folder)(opts.Elsewhere),
		Corrupt:      func(name string, reason error) error { return &CorruptError{File: name, Err: reason} },
		SegmentStart: ParseSegmentName,
	})
	if err != nil {
		return nil, err
	}
	return osFS{d}, nil
}

// KindOf describes a file type for messages, such as "a folder".
func KindOf(mode fs.FileMode) string { return osfs.KindOf(mode) }

// These adapt package osfs to [FS], [File] and [Mapping]. Embedding passes on the optional methods, such as Linked and Fd.
type (
	osFS      struct{ osfs.FS }
	osFile    struct{ *osfs.File }
	osMapping struct{ *osfs.Mapping }
)

// osDirOf returns the directory of the operating system that holds a file, or nil in another file layer.
func osDirOf(fsys FS, name string) *osfs.Dir {
	if d, ok := fsys.(osFS); ok {
		return d.Holder(name)
	}
	return nil
}

func (d osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	return asFile(d.FS.OpenFile(name, flag, perm))
}

func (d osFS) CreateSuccessor(name string) (File, error) { return asFile(d.FS.CreateSuccessor(name)) }
func (d osFS) Usage() (Usage, error)                     { return asUsage(d.FS.Usage()) }
func (d osFS) FolderUsage(name string) (Usage, error)    { return asUsage(d.FS.FolderUsage(name)) }
func (osFS) BootID() string                              { return osfs.BootID() }

func (f osFile) Usage() (Usage, error) { return asUsage(f.File.Usage()) }

func (f osFile) Map(size int64, access Access) (Mapping, error) {
	m, err := f.File.Map(size, access == ReadWrite)
	if err != nil {
		return nil, err
	}
	return osMapping{m}, nil
}

var osAdvice = map[Advice]osfs.Advice{
	Normal: osfs.Normal, Random: osfs.Random, WillNeed: osfs.WillNeed, DontNeed: osfs.DontNeed, Populate: osfs.Populate,
}

func (m osMapping) Advise(off, n int, a Advice) error { return m.Mapping.Advise(off, n, osAdvice[a]) }

func asFile(f *osfs.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func asUsage(u osfs.Usage, err error) (Usage, error) { return Usage(u), err }
