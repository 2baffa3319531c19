package fileinfo

import (
	"io/fs"
	"time"
)

// New describes a file or folder. Its Sys method returns nil.
func New(name string, size int64, mode fs.FileMode, modified time.Time) fs.FileInfo {
	return info{name, size, mode, modified}
}

// File describes a read-only file of unknown age.
func File(name string, size int64) fs.FileInfo { return info{name: name, size: size, mode: 0o444} }

// Folder describes a read-only folder of unknown age.
func Folder(name string) fs.FileInfo { return info{name: name, mode: fs.ModeDir | 0o555} }

type info struct {
	name    string
	size    int64
	mode    fs.FileMode
	modTime time.Time
}

func (i info) Name() string       { return i.name }
func (i info) Size() int64        { return i.size }
func (i info) Mode() fs.FileMode  { return i.mode }
func (i info) ModTime() time.Time { return i.modTime }
func (i info) IsDir() bool        { return i.mode.IsDir() }
func (i info) Sys() any           { return nil }

// Renamed describes the same file under another name.
func Renamed(i fs.FileInfo, name string) fs.FileInfo { return renamed{i, name} }

type renamed struct {
	fs.FileInfo
	name string
}

func (r renamed) Name() string { return r.name }
