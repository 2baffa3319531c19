package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/owner"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

const (
	// snapshotSaveEvery is about how much copying a kill can waste, in bytes. A file counts as at least snapshotFileCost.
	snapshotSaveEvery = 256 << 20
	snapshotFileCost  = 32 << 10
	// syncAllFrom is the number of files from which one sync of their file system pays.
	syncAllFrom = 256
)

// snapshotDir is the directory of a snapshot in progress.
type snapshotDir struct {
	from, to string
	logs     []string // commit log directories outside from
	share    string

	work     *workDir
	journal  *copyJournal
	wanted   map[string]bool // the paths of this run's files and folders; all others are left from earlier runs
	unsynced []string        // paths of files
	unsaved  int64           // bytes since the last save
	reused   int             // files
}

// file returns a file's path in the snapshot.
func (s *snapshotDir) file(name string) string { return filepath.Join(s.to, filepath.FromSlash(name)) }

// want makes a path and its parent folders part of the snapshot.
func (s *snapshotDir) want(p string) {
	for ; p != s.to && !s.wanted[p]; p = filepath.Dir(p) {
		s.wanted[p] = true
	}
}

// prepare returns the path for a new file and creates its parent folders. It removes the file of an earlier run, which
// may be a hard link into the store.
func (s *snapshotDir) prepare(name string) (string, error) {
	p := s.file(name)
	if s.work.resumed {
		if err := errors.Join(s.journal.withdraw(name), os.RemoveAll(p)); err != nil {
			return "", err
		}
	}
	s.want(p)
	return p, os.MkdirAll(filepath.Dir(p), 0o750)
}

// Reuse implements inspect.ResumableTarget.
func (s *snapshotDir) Reuse(name, version string) bool {
	if c, err := describeCopy(s.file(name), name, version); err != nil || c != s.journal.earlier[name] {
		return false
	}
	s.want(s.file(name))
	s.reused++
	return true
}

// Copied implements inspect.ResumableTarget.
func (s *snapshotDir) Copied(name, version string) error {
	c, err := describeCopy(s.file(name), name, version)
	if err != nil {
		return err
	}
	s.journal.pending = append(s.journal.pending, c)
	if s.unsaved += snapshotFileCost; s.unsaved < snapshotSaveEvery {
		return nil
	}
	return s.save()
}

// source returns a file's path in the store.
func (s *snapshotDir) source(name string) string {
	if base, ok := strings.CutPrefix(name, recovery.CommitLogDir+"/"); ok {
		for _, dir := range s.logs {
			if p := filepath.Join(dir, base); exists(p) {
				return p
			}
		}
	}
	return filepath.Join(s.from, filepath.FromSlash(name))
}

func exists(file string) bool {
	_, err := os.Lstat(file)
	return err == nil
}

// Share implements inspect.SnapshotTarget.
func (s *snapshotDir) Share(name string) error {
	if s.share == "copy" || s.journal.earlier[name].Version != "" { // an attempt to share would discard that copy
		return errors.ErrUnsupported
	}
	// Share the target of a symbolic link, not the link.
	source, err := filepath.EvalSymlinks(s.source(name))
	if errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err != nil {
		return errors.ErrUnsupported // an archive
	}
	p, err := s.prepare(name)
	if err != nil {
		return err
	}
	if s.share != "link" {
		err := cloneFile(source, p)
		if err == nil || errors.Is(err, fs.ErrNotExist) || s.share == "clone" {
			return err
		}
	}
	err = os.Link(source, p)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.ErrUnsupported // another file system, or one without hard links
	}
	return err
}

// Create implements inspect.SnapshotTarget.
func (s *snapshotDir) Create(name string, size int64) (inspect.SnapshotFile, error) {
	p, err := s.prepare(name)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(p, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s.unsynced = append(s.unsynced, p)
	return &snapshotFile{File: f, dir: s, listed: true}, nil
}

// Open implements inspect.SnapshotTarget.
func (s *snapshotDir) Open(name string) (inspect.SnapshotFile, error) {
	f, err := os.OpenFile(s.file(name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &snapshotFile{File: f, dir: s}, nil
}

// Mkdir implements inspect.SnapshotTarget.
func (s *snapshotDir) Mkdir(name string) error {
	s.want(s.file(name))
	return os.MkdirAll(s.file(name), 0o750)
}

// save makes the copies so far durable, and lists them for a later run.
func (s *snapshotDir) save() error {
	if err := s.sync(s.unsynced, syncFile); err != nil {
		return err
	}
	s.unsynced, s.unsaved = nil, 0
	return s.journal.flush()
}

// sync calls syncOne for each path, or syncs the whole file system if that is faster.
func (s *snapshotDir) sync(paths []string, syncOne func(string) error) error {
	if len(paths) >= syncAllFrom && runtime.GOOS == "linux" {
		return mappedfile.SyncAll(s.work.fsys)
	}
	for _, p := range paths {
		if err := syncOne(p); err != nil {
			return err
		}
	}
	return nil
}

func syncFile(name string) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// finish removes what only earlier runs wanted, syncs the rest, and renames the snapshot to its final name.
func (s *snapshotDir) finish(name string) error {
	var folders []string
	err := filepath.WalkDir(s.to, func(p string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case p != s.to && !s.wanted[p]:
			if err = os.RemoveAll(p); err == nil && e.IsDir() {
				return fs.SkipDir
			}
		case e.IsDir():
			folders = append(folders, p)
		}
		return err
	})
	if err = errors.Join(err, owner.GiveCopy(s.from, s.to), s.save(), s.sync(folders, syncFolder)); err != nil {
		return err
	}
	if err := os.Rename(s.to, name); err != nil {
		return err
	}
	return syncFolder(filepath.Dir(filepath.Clean(name)))
}

// snapshotFile tells its directory what must be synced.
type snapshotFile struct {
	*os.File
	dir    *snapshotDir
	listed bool // in dir.unsynced
}

// WriteAt implements io.WriterAt.
func (f *snapshotFile) WriteAt(b []byte, off int64) (int, error) {
	if !f.listed {
		f.listed, f.dir.unsynced = true, append(f.dir.unsynced, f.Name())
	}
	f.dir.unsaved += int64(len(b))
	return f.File.WriteAt(b, off)
}
