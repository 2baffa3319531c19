package storefs

import (
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

// File is an open file with random access.
type File struct {
	io.ReaderAt
	Closer io.Closer
	Size   int64
}

// Close closes the file. It ignores errors, because the file was only read.
func (f *File) Close() { _ = f.Closer.Close() }

// NextByte returns the position of the first non-zero byte in [pos, size), or size.
func (f *File) NextByte(pos, size int64) (int64, error) {
	return sparse.NextByte(f.ReaderAt, pos, size)
}

// Sequential reports whether the file can only be read from its start, like a compressed member of an archive.
func (f *File) Sequential() bool {
	_, ok := f.ReaderAt.(*streamReader)
	return ok
}

// ExpectAscending promises that no read will start before the previous one. A sequential file then keeps fewer bytes.
func (f *File) ExpectAscending() {
	if s, ok := f.ReaderAt.(*streamReader); ok {
		s.ascending = true
	}
}

// Open opens a regular file. It rejects pipes and devices, which could block.
func (t Tree) Open(name string) (*File, error) {
	info, err := fs.Stat(t.FS, name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errNotRegular(name)
	}
	return t.OpenListed(name, info.Size())
}

// OpenListed opens a file that is known to be regular.
func (t Tree) OpenListed(name string, size int64) (*File, error) {
	f, err := t.FS.Open(name)
	if err != nil {
		return nil, err
	}
	if r, ok := f.(io.ReaderAt); ok {
		return &File{r, f, size}, nil
	}
	s := &streamReader{open: func() (fs.File, error) { return t.FS.Open(name) }, f: f, size: size}
	if path.Dir(name) == derive.IndexDir {
		s.prefixLimit = IndexPrefix
	} else if layout.IsKept(name) { // each read jumps between its tables and its records
		s.prefixLimit = size
	}
	return &File{s, s, size}, nil
}

func errNotRegular(name string) error { return fmt.Errorf("%s: not a regular file", name) }

// ReadPrefix returns at most the first n bytes of a file.
func (t Tree) ReadPrefix(name string, n int64) ([]byte, error) {
	f, err := t.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, min(f.Size, n)))
}
