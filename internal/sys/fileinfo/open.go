package fileinfo

import (
	"errors"
	"io"
	"io/fs"
)

// Open returns an open file with some content, for a file system that makes up its files.
func Open(info fs.FileInfo, content *io.SectionReader) fs.File {
	return openFile{opened{info}, content}
}

// OpenFolder is [Open] for a folder. It sorts the entries.
func OpenFolder(info fs.FileInfo, entries []fs.DirEntry) fs.ReadDirFile {
	Sort(entries)
	return &openFolder{opened{info}, entries}
}

type opened struct{ info fs.FileInfo }

func (o opened) Stat() (fs.FileInfo, error) { return o.info, nil }
func (o opened) Close() error               { return nil }

type openFile struct {
	opened
	*io.SectionReader
}

type openFolder struct {
	opened
	unread []fs.DirEntry
}

func (f *openFolder) Read([]byte) (int, error) {
	return 0, &fs.PathError{Op: "read", Path: f.info.Name(), Err: errors.New("is a directory")}
}

func (f *openFolder) ReadDir(n int) ([]fs.DirEntry, error) {
	if n > 0 && len(f.unread) == 0 {
		return nil, io.EOF
	}
	if n <= 0 || n > len(f.unread) {
		n = len(f.unread)
	}
	entries := f.unread[:n:n]
	f.unread = f.unread[n:]
	return entries, nil
}
