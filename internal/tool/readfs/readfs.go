// Package readfs adapts the file layer of a store to io/fs, which forensics reads.
package readfs

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Of returns the files of a store.
func Of(fsys mappedfile.FS) fs.FS { return readFS{fsys} }

type readFS struct{ mappedfile.FS }

// Open implements fs.FS.
func (r readFS) Open(name string) (fs.File, error) {
	if !fs.ValidPath(name) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrInvalid}
	}
	f, err := r.OpenFile(name, os.O_RDONLY, 0)
	if err == nil {
		var size int64
		if size, err = f.Size(); err == nil {
			return &readFile{File: f, Reader: io.NewSectionReader(f, 0, math.MaxInt64), info: fileinfo.File(path.Base(name), size)}, nil
		}
		err = errors.Join(err, f.Close())
	}
	entries, listed := r.ReadDir(name)
	if listed != nil {
		return nil, err
	}
	return fileinfo.OpenFolder(fileinfo.Folder(path.Base(name)), entries), nil
}

// Stat implements fs.StatFS. It follows symbolic links.
func (r readFS) Stat(name string) (fs.FileInfo, error) {
	if name != "." {
		entries, err := r.ReadDir(path.Dir(name))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.Name() == path.Base(name) && e.Type() != fs.ModeSymlink {
				return e.Info()
			}
		}
	}
	f, err := r.Open(name)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	return info, errors.Join(err, f.Close())
}

// readFile is an open file.
type readFile struct {
	mappedfile.File
	io.Reader
	info fs.FileInfo
}

// Stat implements fs.File.
func (f *readFile) Stat() (fs.FileInfo, error) { return f.info, nil }
