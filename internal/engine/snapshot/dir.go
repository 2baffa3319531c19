package snapshot

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Home is where the operating system has a store.
type Home struct {
	Dir  string
	Logs []string // commit log directories outside Dir
}

// path returns a file's path in the store.
func (h Home) path(name string) string {
	if base, ok := strings.CutPrefix(name, derive.CommitLogDir+"/"); ok {
		for _, dir := range h.Logs {
			p := filepath.Join(dir, base)
			if _, err := os.Lstat(p); err == nil {
				return p
			}
		}
	}
	return filepath.Join(h.Dir, filepath.FromSlash(name))
}

// Dir is the [Target] for a directory of the operating system.
type Dir struct {
	From Home   // zero for a store that cannot share its files
	Path string // until Finish
	// Sharing is "clone", "link" or "copy". Anything else means a clone if that works, and else a copy.
	Sharing string
	// Originals has the modes of the store's files. Without it, only the owner can read the snapshot.
	Originals fs.FS
	// Withdraw must be set if an earlier run has left files. It is called before one of them is replaced.
	Withdraw func(name string) error
	// Unsaved counts the bytes written since the last Sync.
	Unsaved int64

	wanted   map[string]bool // the paths of this run's files and folders; all others are left from earlier runs
	unsynced []string        // paths of files
}

// Keep makes the file of an earlier run part of the snapshot.
func (s *Dir) Keep(name string) { s.want(s.File(name)) }

// File returns a file's path in the snapshot.
func (s *Dir) File(name string) string { return filepath.Join(s.Path, filepath.FromSlash(name)) }

// want makes a path and its parent folders part of the snapshot.
func (s *Dir) want(p string) {
	if s.wanted == nil {
		s.wanted = make(map[string]bool)
	}
	for ; p != s.Path && !s.wanted[p]; p = filepath.Dir(p) {
		s.wanted[p] = true
	}
}

// prepare returns the path for a new file and creates its parent folders. It removes the file of an earlier run, which
// may be a hard link into the store.
func (s *Dir) prepare(name string) (string, error) {
	p := s.File(name)
	if s.Withdraw != nil {
		if err := s.Withdraw(name); err != nil {
			return "", err
		}
		if err := os.RemoveAll(p); err != nil {
			return "", err
		}
	}
	s.want(p)
	return p, os.MkdirAll(filepath.Dir(p), 0o750)
}

// Share implements [Target].
func (s *Dir) Share(name string) error {
	if s.Sharing == "copy" || s.From.Dir == "" {
		return errors.ErrUnsupported
	}
	// Share the target of a symbolic link, not the link.
	source, err := filepath.EvalSymlinks(s.From.path(name))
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
	if s.Sharing != "link" {
		err := cloneFile(source, p)
		if err == nil || errors.Is(err, fs.ErrNotExist) || s.Sharing == "clone" {
			return err
		}
		return errors.ErrUnsupported
	}
	err = os.Link(source, p)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.ErrUnsupported // another file system, or one without hard links
	}
	return err
}

// Create implements [Target].
func (s *Dir) Create(name string, size int64) (TargetFile, error) {
	p, err := s.prepare(name)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(p, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return nil, err
	}
	if err := sparse.Resize(f, size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s.unsynced = append(s.unsynced, p)
	return &dirFile{File: f, dir: s, listed: true}, nil
}

// Open implements [Target].
func (s *Dir) Open(name string) (TargetFile, error) {
	f, err := os.OpenFile(s.File(name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &dirFile{File: f, dir: s}, nil
}

// Mkdir implements [Target].
func (s *Dir) Mkdir(name string) error {
	s.want(s.File(name))
	return os.MkdirAll(s.File(name), 0o750)
}

// Remove implements [Target].
func (s *Dir) Remove(name string) error {
	s.unsynced = slices.DeleteFunc(s.unsynced, func(p string) bool { return p == s.File(name) })
	return os.RemoveAll(s.File(name))
}

// Sync makes the content of the copies so far durable.
func (s *Dir) Sync() error {
	if len(s.unsynced) >= newdir.Many && runtime.GOOS == "linux" {
		if err := newdir.In(s.Path, mappedfile.SyncAll); err != nil {
			return err
		}
		s.unsynced = nil
	}
	for _, p := range s.unsynced {
		if err := syncFile(p); err != nil {
			return err
		}
	}
	s.unsynced, s.Unsaved = nil, 0
	return nil
}

// Finish removes what only earlier runs wanted, syncs the rest, and renames the snapshot to its final name.
// The snapshot gets the modes of the store only now, so it must grow in a private folder.
func (s *Dir) Finish(name string) error {
	err := filepath.WalkDir(s.Path, func(p string, e fs.DirEntry, err error) error {
		if err == nil && p != s.Path && !s.wanted[p] {
			if err = os.RemoveAll(p); err == nil && e.IsDir() {
				return fs.SkipDir
			}
		}
		return err
	})
	if err == nil && s.From.Dir != "" {
		err = volume.GiveCopy(s.From.Dir, s.Path)
	}
	if err != nil {
		return err
	}
	if err := volume.KeepModes(s.Originals, s.Path); err != nil {
		return err
	}
	if err := s.Sync(); err != nil {
		return err
	}
	return newdir.Publish(s.Path, name)
}

func syncFile(name string) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// dirFile tells its directory what must be synced.
type dirFile struct {
	*os.File
	dir    *Dir
	listed bool // in dir.unsynced
}

// WriteAt implements io.WriterAt.
func (f *dirFile) WriteAt(b []byte, off int64) (int, error) {
	if !f.listed {
		f.listed, f.dir.unsynced = true, append(f.dir.unsynced, f.Name())
	}
	f.dir.Unsaved += int64(len(b))
	return f.File.WriteAt(b, off)
}
