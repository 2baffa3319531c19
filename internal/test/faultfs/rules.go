package faultfs

import (
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Rules are the restrictions that other systems add to those of Linux. macOS has the first by default, and Windows all.
type Rules struct {
	// IgnoreCase makes names that differ only in letter case the same. A file keeps the spelling that created it.
	IgnoreCase bool
	// WindowsNames refuses names such as a|b and NUL with fs.ErrInvalid.
	WindowsNames bool
	// PinOpenFiles refuses to remove, rename or replace a file that is open or mapped, and to rename a folder above it. Only a
	// file's sole user can cut it.
	PinOpenFiles bool
}

// WithRules adds rules to a file layer, such as a memfs or a crashfs above one. They bind only the calls through the result.
func WithRules(fsys mappedfile.FS, r Rules) mappedfile.FS {
	return &ruled{inner: fsys, rules: r, users: map[string]int{}}
}

type ruled struct {
	inner mappedfile.FS
	rules Rules

	mu    sync.Mutex
	users map[string]int // open files and mappings, by stored name
}

func (r *ruled) PinsOpenFiles() bool { return r.rules.PinOpenFiles || inuse.Pins(r.inner) }

func (r *ruled) SyncAll() error { return mappedfile.SyncAll(r.inner) }

// with calls do with the stored spelling of a name, while it holds mu.
func (r *ruled) with(op, name string, do func(stored string) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	stored, err := r.resolve(op, name)
	if err != nil {
		return err
	}
	return do(stored)
}

func (r *ruled) resolve(op, name string) (string, error) {
	clean, stored := path.Clean(name), "."
	if !fs.ValidPath(clean) {
		return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	if clean == "." {
		return stored, nil
	}
	for part := range strings.SplitSeq(clean, "/") {
		if r.rules.WindowsNames && folders.ForbiddenOnWindows(part) != "" {
			return "", &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
		}
		stored = path.Join(stored, r.spelling(stored, part))
	}
	return stored, nil
}

func (r *ruled) spelling(dir, name string) string {
	if !r.rules.IgnoreCase || strings.ToUpper(name) == strings.ToLower(name) {
		return name
	}
	entries, _ := r.inner.ReadDir(dir) // the call itself reports a missing folder
	for _, e := range entries {
		if strings.EqualFold(e.Name(), name) {
			return e.Name()
		}
	}
	return name
}

// checkUsers refuses an operation if a file, or one below a folder, has more users than allowed. The caller holds mu.
func (r *ruled) checkUsers(op, stored string, allowed int) error {
	if !r.rules.PinOpenFiles {
		return nil
	}
	for name, n := range r.users {
		affected := name == stored || strings.HasPrefix(name, stored+"/")
		if affected && n > allowed {
			return &fs.PathError{Op: op, Path: name, Err: inuse.Err}
		}
	}
	return nil
}

// use counts a user of a file until the first call of the result. The caller holds mu.
func (r *ruled) use(stored string) (leave func()) {
	r.users[stored]++
	return sync.OnceFunc(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.users[stored]--
		if r.users[stored] == 0 {
			delete(r.users, stored)
		}
	})
}

func (r *ruled) OpenFile(name string, flag int, perm fs.FileMode) (f mappedfile.File, err error) {
	err = r.with("open", name, func(stored string) error {
		if flag&os.O_TRUNC != 0 {
			if err := r.checkUsers("open", stored, 0); err != nil {
				return err
			}
		}
		inner, err := r.inner.OpenFile(stored, flag, perm)
		if err == nil {
			f = &ruledFile{File: inner, fs: r, name: name, stored: stored, leave: r.use(stored)}
		}
		return err
	})
	return f, err
}

func (r *ruled) MkdirAll(name string, perm fs.FileMode) error {
	return r.with("mkdir", name, func(stored string) error { return r.inner.MkdirAll(stored, perm) })
}

func (r *ruled) Rename(oldname, newname string) error {
	return r.with("rename", oldname, func(from string) error {
		to, err := r.resolve("rename", newname)
		if err != nil {
			return err
		}
		for _, name := range []string{from, to} {
			if err := r.checkUsers("rename", name, 0); err != nil {
				return err
			}
		}
		if to == from { // only the spelling changes
			to = path.Join(path.Dir(to), path.Base(newname))
		}
		return r.inner.Rename(from, to)
	})
}

func (r *ruled) Remove(name string) error {
	return r.with("remove", name, func(stored string) error {
		if err := r.checkUsers("remove", stored, 0); err != nil {
			return err
		}
		return r.inner.Remove(stored)
	})
}

func (r *ruled) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = r.with("readdir", name, func(stored string) (err error) { entries, err = r.inner.ReadDir(stored); return err })
	return entries, err
}

func (r *ruled) SyncDir(name string) error { return r.with("sync", name, r.inner.SyncDir) }

func (r *ruled) Lock(name string) (lock io.Closer, err error) {
	err = r.with("lock", name, func(stored string) error {
		inner, err := r.inner.Lock(stored)
		if err == nil {
			lock = &ruledLock{inner, r.use(stored)}
		}
		return err
	})
	return lock, err
}

type ruledLock struct {
	io.Closer
	leave func()
}

func (l *ruledLock) Close() error {
	defer l.leave()
	return l.Closer.Close()
}

type ruledFile struct {
	mappedfile.File
	fs           *ruled
	name, stored string
	leave        func()
}

func (f *ruledFile) Name() string { return f.name }

func (f *ruledFile) Close() error {
	defer f.leave()
	return f.File.Close()
}

func (f *ruledFile) Truncate(size int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	old, err := f.Size()
	if err == nil && size < old {
		err = f.fs.checkUsers("truncate", f.stored, 1)
	}
	if err != nil {
		return err
	}
	return f.File.Truncate(size)
}

func (f *ruledFile) Map(size int64, access mappedfile.Access) (mappedfile.Mapping, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	m, err := f.File.Map(size, access)
	if err != nil {
		return nil, err
	}
	return &ruledMapping{m, f.fs.use(f.stored)}, nil
}

type ruledMapping struct {
	mappedfile.Mapping
	leave func()
}

func (m *ruledMapping) Unmap() error {
	defer m.leave()
	return m.Mapping.Unmap()
}
