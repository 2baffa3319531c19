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

// dropIfLinked ends a writable mapping of a file that has been hard-linked since, so that the next write copies the file.
// Appends do not call it, because a snapshot links only full segments. The caller holds Queue.mu.
func (s *segment) dropIfLinked() {
	if h := s.h.Load(); h != nil && !h.shared && linked(s.q.fsys, s.name) {
		s.drop()
	}
}

// mayBeNewlyLinked reports whether an overwrite of s should look for a hard link. To spare system calls, the last
// segment is looked at once between two syncs. The caller holds Queue.mu.
func (s *segment) mayBeNewlyLinked() bool {
	if segs := s.q.list(); s != segs[len(segs)-1] {
		return true
	}
	s.q.dirtyMu.Lock()
	defer s.q.dirtyMu.Unlock()
	return s.dirty.hi == 0
}

// openToChange opens the file of s for writing. That replaces a hard-linked file with a copy, so it also ends a mapping
// that may show the old file. The caller holds openMu.
func (s *segment) openToChange() (f File, err error) {
	if err := s.q.withFiles(func() (err error) { f, err = s.q.fsys.OpenFile(s.name, os.O_RDWR, 0); return err }); err != nil {
		return nil, err
	}
	if h := s.h.Load(); h != nil && !sameFile(h.file, f) {
		s.drop()
	}
	return f, nil
}

// sameFile reports whether a and b are known to be one file.
func sameFile(a, b File) bool {
	type stater interface{ Stat() (fs.FileInfo, error) }
	var infos [2]fs.FileInfo
	for i, f := range [...]File{a, b} {
		s, ok := f.(stater)
		if !ok {
			return false
		}
		var err error
		if infos[i], err = s.Stat(); err != nil {
			return false
		}
	}
	return os.SameFile(infos[0], infos[1])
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
	to, err := d.openInRoot(aside, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, info.Mode().Perm())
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
	if err != nil {
		return nil, errors.Join(err, d.root.Remove(d.path(aside)))
	}
	d.newCopies.Store(name, nil)
	if err := d.syncCopyName(name); err != nil {
		return nil, err
	}
	return d.openRegular(name, flag&^(os.O_CREATE|os.O_TRUNC|os.O_EXCL), 0)
}

// syncCopyName makes the name of a new copy durable. Until then a power cut would bring back the old file, so the copy must
// not be written. It does nothing for other files.
func (d *osFS) syncCopyName(name string) error {
	if _, ok := d.newCopies.Load(name); !ok {
		return nil
	}
	if err := d.SyncDir(path.Dir(name)); err != nil {
		return err
	}
	d.newCopies.Delete(name)
	return nil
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
