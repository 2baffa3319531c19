package osfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Lock locks a file, creating it if needed, or returns [ErrLocked]. The store's lock file also locks the log's folder.
func (d *Dir) Lock(name string) (io.Closer, error) {
	file, err := d.lockNamed(name)
	if err != nil || name != storeLock {
		return file, err
	}
	return d.logLock.take(file, logFolder, d)
}

// lockNamed locks one file.
func (d *Dir) lockNamed(name string) (io.Closer, error) {
	if d.readOnly {
		return nil, ReadOnlyError("lock", name)
	}
	lock, err := d.lockCurrent(name)
	if err != nil || !d.Linked(name) {
		return lock, err
	}
	// The lock belongs to the file, and a later write would replace a hard-linked file. So replace it now.
	f, err := d.OpenFile(name, os.O_RDWR, 0)
	if err == nil {
		err = f.Close()
	}
	if err = errors.Join(err, lock.Close()); err != nil {
		return nil, err
	}
	return d.lockCurrent(name)
}

// lockCurrent locks the file that has the name now.
func (d *Dir) lockCurrent(name string) (io.Closer, error) {
	f, opened, err := d.openAndStat(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	if err = lockFile(f); err == nil {
		var now os.FileInfo
		if now, err = d.stat(name); err == nil && !os.SameFile(opened, now) {
			err = ErrLocked // another writer has just replaced it
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", filepath.Join(d.root.Name(), d.path(name)), err), f.Close())
	}
	return heldLock{f, unlockFile}, nil
}

// heldLock is a locked file or directory.
type heldLock struct {
	f      *os.File
	unlock func(*os.File)
}

// Close unlocks before it closes. A lock lasts until the last copy of its descriptor is closed, and a child process has a
// copy until its exec.
func (l heldLock) Close() error {
	l.unlock(l.f)
	return l.f.Close()
}
