package volume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Owner is the user and the group for new files. The zero value leaves them to the process.
type Owner struct{ uid, gid int }

// OwnerOf returns the account of a file.
func OwnerOf(info fs.FileInfo) Owner {
	if os.Geteuid() != 0 {
		return Owner{}
	}
	a, _ := describe(info)
	return a
}

// OwnedByRoot reports whether a file is known to belong to root.
func OwnedByRoot(info fs.FileInfo) bool {
	a, links := describe(info)
	return links > 0 && a.uid == 0
}

// OwnerOfPath returns the account of a file, or of its nearest existing parent.
func OwnerOfPath(path string) Owner {
	existing, _ := splitMissing(path)
	info, err := os.Stat(existing)
	if err != nil {
		return Owner{} // using the path reports the error
	}
	return OwnerOf(info)
}

// OwnerOfStore returns the account of a store directory. If that belongs to root, as the top of a volume often does, the
// store's files decide.
func OwnerOfStore(dir string) Owner {
	a := OwnerOfPath(dir)
	if a.uid != 0 {
		return a
	}
	for _, name := range []string{"commitlog", "config", "consumequeue", "checkpoint"} {
		if info, err := os.Lstat(filepath.Join(dir, name)); err == nil && OwnerOf(info).uid != 0 {
			return OwnerOf(info)
		}
	}
	return a
}

// splitMissing splits a path into its longest existing part and the rest.
func splitMissing(path string) (existing, missing string) {
	for existing = filepath.Clean(path); ; existing = filepath.Dir(existing) {
		if _, err := os.Stat(existing); !errors.Is(err, fs.ErrNotExist) || existing == filepath.Dir(existing) {
			return existing, missing
		}
		missing = filepath.Join(filepath.Base(existing), missing)
	}
}

// Give changes the owner of a file that the caller has created with O_EXCL. It succeeds where even root cannot change
// owners, as on some network file systems and in some containers.
func (a Owner) Give(f *os.File) error {
	if a == (Owner{}) {
		return nil
	}
	return unlessUnsupported(f.Chown(a.uid, a.gid))
}

// unlessUnsupported drops the error of a file system that has no owners or modes.
func unlessUnsupported(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// GiveIn changes the owner of a file or folder of root that lies below dir. A missing file is not an error.
func (a Owner) GiveIn(dir *os.Root, name string) error { return a.giveIf(dir, name, OwnedByRoot) }

func (a Owner) giveIf(dir *os.Root, name string, wanted func(fs.FileInfo) bool) error {
	if a == (Owner{}) {
		return nil
	}
	named, err := dir.Lstat(name)
	if err != nil {
		return UnlessMissing(err)
	}
	now, links := describe(named)
	unsharedFile := named.Mode().IsRegular() && links == 1
	plain := named.IsDir() || unsharedFile
	if !plain || now == a || !wanted(named) {
		return nil
	}
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return UnlessMissing(err)
	}
	opened, err := f.Stat()
	if err == nil && os.SameFile(named, opened) { // a link may have replaced it
		err = a.Give(f)
	}
	return errors.Join(err, f.Close())
}

// MkdirAllIn is like [os.Root.MkdirAll], but the new folders belong to the account.
func (a Owner) MkdirAllIn(dir *os.Root, name string, perm fs.FileMode) error {
	if a != (Owner{}) {
		at := ""
		for part := range strings.SplitSeq(filepath.ToSlash(name), "/") {
			at = filepath.Join(at, part)
			if dir.Mkdir(at, perm) != nil {
				continue // it exists, or MkdirAll reports why not
			}
			if err := a.GiveIn(dir, at); err != nil {
				return err
			}
		}
	}
	return dir.MkdirAll(name, perm)
}

// MkdirAll is like [os.MkdirAll], but the new folders belong to the account.
func (a Owner) MkdirAll(path string, perm fs.FileMode) error {
	existing, missing := splitMissing(path)
	if a == (Owner{}) || missing == "" {
		return os.MkdirAll(path, perm)
	}
	dir, err := os.OpenRoot(existing)
	if err != nil {
		return err
	}
	return errors.Join(a.MkdirAllIn(dir, missing, perm), dir.Close())
}

// MkdirAll is like [os.MkdirAll], but the new folders belong to the account of their parent.
func MkdirAll(path string, perm fs.FileMode) error { return OwnerOfPath(path).MkdirAll(path, perm) }
