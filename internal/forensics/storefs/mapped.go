package storefs

import (
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Mapped returns the directory as a mappedfile.FS.
func (t Tree) Mapped() mappedfile.FS { return readFS{mappedfile.IOFS(t.FS), t} }

// readFS is like mappedfile.IOFS, but reads sequential files with bounded memory.
type readFS struct {
	mappedfile.FS
	tree Tree
}

// OpenFile opens a file for reading.
func (r readFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	info, err := fs.Stat(r.tree.FS, name)
	if err == nil && !info.Mode().IsRegular() {
		return nil, errNotRegular(name)
	}
	f, err := r.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	open, err := r.tree.Open(name)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return readFile{f, open}, nil
}

// readFile redirects the reads of a mappedfile.File to open.
type readFile struct {
	mappedfile.File
	open *File
}

// ReadAt implements io.ReaderAt.
func (f readFile) ReadAt(b []byte, off int64) (int, error) { return f.open.ReadAt(b, off) }

// Close implements io.Closer.
func (f readFile) Close() error { return errors.Join(f.File.Close(), f.open.Closer.Close()) }

// Lenient is like Mapped, but treats unreadable files as missing, so that the caller continues with the rest.
func (t Tree) Lenient() mappedfile.FS { return lenientFS{t.Mapped()} }

type lenientFS struct{ mappedfile.FS }

// OpenFile opens a file for reading.
func (p lenientFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	f, err := p.FS.OpenFile(name, flag, perm)
	return f, asNotExist(name, err)
}

// ReadDir lists a folder.
func (p lenientFS) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := p.FS.ReadDir(name)
	return entries, asNotExist(name, err)
}

func asNotExist(name string, err error) error {
	if err != nil {
		return &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return err
}
