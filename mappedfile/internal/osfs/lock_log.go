package osfs

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// The names in a store that its writer locks.
const (
	storeLock = layout.Lock
	logFolder = layout.CommitLog
)

// logLock extends a lock file to the directories of the log, also to those that are created later. The file alone is not
// enough: somebody may remove it, and another store may name the same directories.
type logLock struct {
	mu      sync.Mutex
	file    io.Closer // nil unless the lock is held
	folders map[*Dir]io.Closer
}

// take adds a folder of some layers to a locked file. After a failure the file is unlocked too.
func (l *logLock) take(file io.Closer, folder string, layers ...*Dir) (io.Closer, error) {
	l.mu.Lock()
	held := l.file != nil
	if !held {
		l.file, l.folders = file, map[*Dir]io.Closer{}
	}
	l.mu.Unlock()
	if held {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", folder, ErrLocked), file.Close())
	}
	if err := l.extend(folder, layers...); err != nil {
		return nil, errors.Join(err, l.release())
	}
	return closerFunc(sync.OnceValue(l.release)), nil
}

// extend locks the folder in each layer that has it, if the lock is held.
func (l *logLock) extend(folder string, layers ...*Dir) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range layers {
		if l.file == nil || l.folders[d] != nil {
			continue
		}
		f, err := d.openFolder(folder)
		if LacksFiles(err) {
			return err
		}
		if err != nil {
			continue // it is missing, or opening the log reports why it cannot be used
		}
		if err := lockFolder(f); err != nil {
			return errors.Join(fmt.Errorf("lock %s: %w", filepath.Join(d.root.Name(), d.path(folder)), err), f.Close())
		}
		l.folders[d] = heldLock{f, unlockFolder}
	}
	return nil
}

func (l *logLock) release() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, folder := range l.folders {
		err = errors.Join(err, folder.Close())
	}
	err = errors.Join(err, l.file.Close())
	l.file, l.folders = nil, nil
	return err
}

type closerFunc func() error

func (f closerFunc) Close() error { return f() }
