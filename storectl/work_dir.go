package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/internal/snapshot"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Names inside a workDir.
const (
	jobFile      = "job" // describes the command, so that no other command resumes its work
	jobLockFile  = "job.lock"
	resultFolder = "incomplete"
)

// workDir holds the result of a snapshot or an import until it is complete. It survives an interruption, and is not
// itself a store.
type workDir struct {
	path    string
	resumed bool // an earlier run left it
	fsys    mappedfile.FS
	lock    io.Closer
}

// openWorkDir creates and locks a work directory, or reopens that of the same job.
func openWorkDir(path, job string) (*workDir, error) {
	entries, _ := os.ReadDir(path) // creating the directory reports an error
	foreign := func(e fs.DirEntry) bool { return e.Name() != jobLockFile && e.Name() != jobFile+".tmp" }
	if !exists(filepath.Join(path, jobFile)) && slices.ContainsFunc(entries, foreign) {
		return nil, fmt.Errorf("%s already exists and cannot be resumed: remove it", path)
	}
	if err := os.Mkdir(path, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	fsys, err := mappedfile.OpenDir(path, nil)
	if err != nil {
		return nil, err
	}
	w := &workDir{path: path, fsys: fsys}
	if err := w.claim(job); err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

// maxJobFile bounds the bytes of the file that names the unfinished command.
const maxJobFile = 1 << 20

func (w *workDir) claim(job string) error {
	lock, err := w.fsys.Lock(jobLockFile)
	if err != nil {
		return fmt.Errorf("%s: %w", w.path, err)
	}
	w.lock = lock
	saved, err := safefile.ReadFile(w.file(jobFile), maxJobFile)
	switch w.resumed = err == nil; {
	case errors.Is(err, fs.ErrNotExist):
		err = safefile.WriteFile(w.file(jobFile), []byte(job), 0o640)
	case w.resumed && string(saved) != job:
		err = fmt.Errorf("%s holds an unfinished %s: repeat that command, or remove the folder", w.path, saved)
	}
	if err != nil {
		return err
	}
	return errors.Join(w.fsys.MkdirAll(resultFolder, 0o750), snapshot.SyncFolder(w.path), snapshot.SyncFolder(filepath.Dir(w.path)))
}

// file returns the path of a name inside the directory.
func (w *workDir) file(name string) string { return filepath.Join(w.path, name) }

// close releases the directory and keeps its content. It may be called twice.
func (w *workDir) close() (err error) {
	if w.lock != nil {
		err = w.lock.Close()
	}
	if w.fsys != nil {
		err = errors.Join(err, w.fsys.(io.Closer).Close())
	}
	w.lock, w.fsys = nil, nil
	return err
}

// remove deletes the directory.
func (w *workDir) remove() error {
	return errors.Join(os.RemoveAll(w.file(resultFolder)), w.close(), os.RemoveAll(w.path))
}

// resumable adds to an error that the work so far is kept in dir.
func resumable(err error, dir string) error {
	return fmt.Errorf("%w; run the same command to resume, or remove %s", err, dir)
}
