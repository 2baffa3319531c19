package mappedfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
)

// sharer is an [FS] that detects hard links, which snapshots use. It replaces a linked file with a private copy before
// opening it for writing, so that writes never reach the snapshot.
type sharer interface{ Linked(name string) bool }

// linked reports whether a file has another hard link.
func linked(fsys FS, name string) bool {
	s, ok := fsys.(sharer)
	return ok && s.Linked(name)
}

// acquireToWrite is like acquire, but first copies a file that is shared with a snapshot.
func (s *segment) acquireToWrite() (*handle, error) {
	h, err := s.acquire()
	if err != nil || !h.shared {
		return h, err
	}
	h.release()
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if h := s.h.Load(); h != nil && !h.shared && h.tryAcquire() {
		return h, nil
	}
	if s.gone != nil {
		return nil, s.gone
	}
	s.drop() // existing views keep the old file
	return s.open(os.O_RDWR, ReadWrite)
}

// Linked reports whether a file has another hard link, for example in a snapshot.
func (d *osFS) Linked(name string) bool {
	info, err := d.stat(name)
	return err == nil && info.Mode().IsRegular() && links(info) > 1
}

// unshare replaces a hard-linked file with a copy. It closes f and opens the copy.
func (d *osFS) unshare(name string, f *os.File, flag int) (_ *os.File, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	aside := d.asideOf(name, info)
	to, err := d.root.OpenFile(d.path(aside), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, info.Mode().Perm())
	if err != nil {
		return nil, errors.Join(d.located(name, err), f.Close())
	}
	_, err = io.Copy(to, io.NewSectionReader(f, 0, info.Size()))
	if err == nil {
		err = syncFile(to)
	}
	if err = errors.Join(err, to.Close(), f.Close()); err == nil {
		err = d.Rename(aside, name)
	}
	if err == nil {
		err = d.SyncDir(path.Dir(name))
	}
	if err != nil {
		return nil, errors.Join(err, d.root.Remove(d.path(aside)))
	}
	return d.openRegular(name, flag&^(os.O_CREATE|os.O_TRUNC|os.O_EXCL), 0)
}

// asideOf returns the temporary name for a copy. It is in the store's root, unless the file is on another device. Then it
// is in the file's top-level folder, so that the rename works.
func (d *osFS) asideOf(name string, file fs.FileInfo) string {
	aside := asideName(name)
	root, err := d.root.Stat(".")
	if d.under == "" && (err != nil || device(root) == device(file)) {
		return aside
	}
	top, _, _ := strings.Cut(name, "/")
	return path.Join(top, aside)
}
