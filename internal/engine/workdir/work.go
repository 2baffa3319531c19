// Package workdir keeps the result of a long command apart until it is complete, so that a later run can resume it.
package workdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Names inside a Work.
const (
	commandFile  = "job" // describes the command, so that no other command resumes its work
	lockFile     = "job.lock"
	ResultFolder = "incomplete"
)

// Work holds the result of a snapshot, an import or a restore until it is complete. It survives an interruption, and is not
// itself a store. It is private, because the result may get its modes only at the end.
type Work struct {
	Path    string
	Resumed bool // an earlier run left it
	fsys    mappedfile.FS
	lock    io.Closer
}

// Open creates and locks a work directory, or reopens that of the same command.
func Open(path, command string) (*Work, error) {
	entries, _ := os.ReadDir(path) // creating the directory reports an error
	foreign := func(e fs.DirEntry) bool { return e.Name() != lockFile && e.Name() != commandFile+".tmp" }
	if !exists(filepath.Join(path, commandFile)) && slices.ContainsFunc(entries, foreign) {
		return nil, fmt.Errorf("%s already exists and cannot be resumed: remove it", path)
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	fsys, err := mappedfile.OpenDir(path, nil)
	if err != nil {
		return nil, err
	}
	w := &Work{Path: path, fsys: fsys}
	if err := w.claim(command); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// maxCommandFile bounds the bytes of the file that names the unfinished command.
const maxCommandFile = 1 << 20

func (w *Work) claim(command string) error {
	lock, err := w.fsys.Lock(lockFile)
	if err != nil {
		return fmt.Errorf("%s: %w", w.Path, err)
	}
	w.lock = lock
	saved, err := safefile.ReadFile(w.File(commandFile), maxCommandFile)
	w.Resumed = err == nil
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = safefile.WriteFile(w.File(commandFile), []byte(command), 0o640)
	case w.Resumed && string(saved) != command:
		err = fmt.Errorf("%s holds an unfinished %s: repeat that command, or remove the folder", w.Path, saved)
	}
	if err != nil {
		return err
	}
	if err := w.fsys.MkdirAll(ResultFolder, 0o750); err != nil {
		return err
	}
	if err := safefile.SyncDir(w.Path); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(w.Path))
}

// Result returns the path of the folder in which the result grows.
func (w *Work) Result() string { return w.File(ResultFolder) }

// File returns the path of a name inside the directory.
func (w *Work) File(name string) string { return filepath.Join(w.Path, name) }

// Close releases the directory and keeps its content. It may be called twice.
func (w *Work) Close() (err error) {
	if w.lock != nil {
		err = w.lock.Close()
	}
	if w.fsys != nil {
		err = errors.Join(err, w.fsys.(io.Closer).Close())
	}
	w.lock, w.fsys = nil, nil
	return err
}

// Remove deletes the directory. The result goes first, while the lock still keeps other runs out. Each step runs even after a
// failure, so that the lock is released and as little as possible stays.
func (w *Work) Remove() error {
	return errors.Join(os.RemoveAll(w.Result()), w.Close(), os.RemoveAll(w.Path))
}

// Resumable adds to an error that the work so far is kept in dir.
func Resumable(err error, dir string) error {
	return fmt.Errorf("%w; run the same command to resume, or remove %s", err, dir)
}

// Unfinished returns the command of the work directory at path, if there is one.
func Unfinished(path string) (command string, ok bool) {
	text, err := safefile.ReadFile(filepath.Join(path, commandFile), maxCommandFile)
	return string(text), err == nil && exists(filepath.Join(path, lockFile))
}

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}
