package main

import (
	"io/fs"
	"os"
	"syscall"
)

// standardFS is what os.DirFS implements.
type standardFS interface {
	fs.ReadDirFS
	fs.ReadLinkFS
	fs.StatFS
}

// unpolledFS opens files without offering them to the runtime's poller. That saves four system calls per queue.
type unpolledFS struct {
	standardFS
	dir string
}

// dirFS is os.DirFS for a store, which may have many small files.
func dirFS(dir string) fs.FS { return unpolledFS{os.DirFS(dir).(standardFS), dir} }

// Open implements fs.FS.
func (u unpolledFS) Open(name string) (fs.File, error) {
	if fs.ValidPath(name) {
		path := u.dir + "/" + name
		if fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0); err == nil {
			return os.NewFile(uintptr(fd), path), nil
		}
	}
	return u.standardFS.Open(name) // returns the usual error
}
