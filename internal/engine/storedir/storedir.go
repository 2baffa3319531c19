// Package storedir opens the directory of a store and takes the writer's lock. It can wait for another writer.
//
// Two things must be read before the lock is taken: where the log is, because the lock also covers its directories, and whether
// the directory may be written at all, because taking the lock creates a file. Another writer can change both until it closes the
// store. So both are read again under the lock, and only that reading counts.
package storedir

import (
	"errors"
	"io"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/logdirs"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Place says where a store is. The fields are the store's options of the same names.
type Place struct {
	Dir                      string
	FS                       mappedfile.FS // replaces Dir
	Draft                    mappedfile.FS // replaces only the files: Dir and the log's directories still count
	LogDirs, ReadOnlyLogDirs []string
}

// Dir is the open directory of a store.
type Dir struct {
	FS    mappedfile.FS
	Log   *mappedfile.Folder // nil when the log is in the store's own folder
	OwnFS io.Closer          // FS, unless the place has provided it
	Lock  io.Closer          // nil unless the writer's lock is held

	missing []string // the directories of Log that FS does not know
}

// Open opens the directory without the lock. It creates a missing directory unless readOnly is set.
func (p Place) Open(readOnly bool) (*Dir, error) {
	if p.FS != nil {
		return &Dir{FS: p.FS}, nil
	}
	log, err := logdirs.Find(p.Dir, p.LogDirs, p.ReadOnlyLogDirs)
	if err != nil {
		return nil, err
	}
	missing := missingDirs(log) // first, so that a directory that appears meanwhile counts as a change
	if p.Draft != nil {
		return &Dir{FS: p.Draft, Log: log, missing: missing}, nil
	}
	fsys, err := mappedfile.OpenDir(p.Dir, &mappedfile.DirOptions{ReadOnly: readOnly, Elsewhere: log})
	if err != nil {
		return nil, err
	}
	return &Dir{FS: fsys, Log: log, OwnFS: fsys.(io.Closer), missing: missing}, nil
}

// OpenFS is Open for a tool that needs only the files. The log appears under commitlog, wherever it is kept. The result is also an
// io.Closer.
func (p Place) OpenFS(readOnly bool) (mappedfile.FS, error) {
	d, err := p.Open(readOnly)
	if err != nil {
		return nil, err
	}
	return d.FS, nil
}

// Close releases the lock, and closes the file layer unless the place has provided it.
func (d *Dir) Close() error {
	var errs []error
	for _, c := range []io.Closer{d.Lock, d.OwnFS} {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	return errors.Join(errs...)
}

// errLogMoved means that the directory must be opened again, because another writer has moved the log or created its directories.
var errLogMoved = errors.New("the directories of the log have changed")

// checkLog returns errLogMoved unless the log is still where it was when d was opened.
func (p Place) checkLog(d *Dir) error {
	if p.FS != nil {
		return nil
	}
	log, err := logdirs.Find(p.Dir, p.LogDirs, p.ReadOnlyLogDirs)
	if err != nil {
		return err
	}
	if !sameDirs(log, d.Log) || !slices.Equal(missingDirs(log), d.missing) {
		return errLogMoved
	}
	return nil
}

// sameDirs reports whether two logs have the same directories. nil stands for the store's own folder.
func sameDirs(a, b *mappedfile.Folder) bool {
	if a == nil || b == nil {
		return a == b
	}
	return slices.Equal(a.Dirs, b.Dirs) && slices.Equal(a.ReadOnly, b.ReadOnly)
}

func missingDirs(log *mappedfile.Folder) []string {
	if log == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(log.Dirs, log.ReadOnly), func(dir string) bool {
		_, err := os.Stat(dir)
		return err == nil
	})
}
