package storefs

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// WithLog returns a view of the store fsys whose commitlog folder combines the segments in dirs.
func WithLog(fsys fs.FS, dirs ...fs.FS) fs.FS {
	if len(dirs) == 0 {
		return fsys
	}
	return splitFS{fsys, dirs}
}

// HasNamedLog reports whether [WithLog] has named the directories of the log.
func (t Tree) HasNamedLog() bool {
	_, ok := t.FS.(splitFS)
	return ok
}

// splitFS presents several log directories as the folder commitlog.
type splitFS struct {
	fs.FS
	log []fs.FS
}

// resolve returns the file system that holds a file, and the file's name in it.
func (s splitFS) resolve(name string) (fs.FS, string) {
	if name == derive.CommitLogDir {
		return s.log[0], "."
	}
	base, within := strings.CutPrefix(name, derive.CommitLogDir+"/")
	if !within {
		return s.FS, name
	}
	for _, d := range s.log {
		if _, err := fs.Lstat(d, base); !errors.Is(err, fs.ErrNotExist) {
			return d, base
		}
	}
	return s.log[0], base
}

// Open opens a file or folder.
func (s splitFS) Open(name string) (fs.File, error) {
	d, base := s.resolve(name)
	return d.Open(base)
}

// Stat follows symbolic links.
func (s splitFS) Stat(name string) (fs.FileInfo, error) {
	d, base := s.resolve(name)
	info, err := fs.Stat(d, base)
	if err == nil && name == derive.CommitLogDir {
		info = fileinfo.Renamed(info, name)
	}
	return info, err
}

// Lstat does not follow symbolic links.
func (s splitFS) Lstat(name string) (fs.FileInfo, error) {
	if name == derive.CommitLogDir {
		return s.Stat(name)
	}
	d, base := s.resolve(name)
	return fs.Lstat(d, base)
}

// ReadLink returns where a symbolic link leads.
func (s splitFS) ReadLink(name string) (string, error) {
	d, base := s.resolve(name)
	return fs.ReadLink(d, base)
}

// ReadDir lists the directories of the log as one folder.
func (s splitFS) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == "." {
		return s.root()
	}
	if name != derive.CommitLogDir {
		d, base := s.resolve(name)
		return fs.ReadDir(d, base)
	}
	list := func(dir fs.FS) ([]fs.DirEntry, error) { return fs.ReadDir(dir, ".") }
	return fileinfo.Merge(s.log, list, func(file string, _, _ fs.FS) error {
		if _, isSegment := mappedfile.ParseSegmentName(file); !isSegment {
			return nil // each disk may have its lost+found
		}
		return &mappedfile.CorruptError{File: path.Join(name, file), Err: errors.New(
			"the file is there in two of the log's directories: move the wrong one away")}
	})
}

// root lists the store directory, with the log's folder.
func (s splitFS) root() ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(s.FS, ".")
	if err != nil {
		return nil, err
	}
	info, err := s.Stat(derive.CommitLogDir)
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return s.isLogDir(e.Name()) })
	return fileinfo.With(entries, info), nil
}

// isLogDir reports whether a top-level name is one of the log's directories.
func (s splitFS) isLogDir(name string) bool {
	info, err := fs.Stat(s.FS, name)
	return err == nil && slices.ContainsFunc(s.log, func(dir fs.FS) bool {
		other, err := fs.Stat(dir, ".")
		return err == nil && os.SameFile(info, other)
	})
}

// WithLogDirs returns the files of a store whose log lies in other directories.
func WithLogDirs(fsys fs.FS, dirs []string) fs.FS {
	logs := make([]fs.FS, len(dirs))
	for i, dir := range dirs {
		logs[i] = os.DirFS(dir)
	}
	return WithLog(fsys, logs...)
}
