package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// OpenStore is the [Source] for a store that this process writes.
type OpenStore struct {
	Files     mappedfile.FS
	Home      Home // zero if Files is not a directory of the operating system
	CommitLog *commitlog.Log
	Index     index.Shape
	Options   Options          // for compaction and tiered storage
	OpenFiles *inuse.OpenFiles // counts the files of Open; may be nil
}

// CopyTo makes a snapshot in a new directory, which appears when it is complete and durable. check can refuse it just before.
func (s *OpenStore) CopyTo(ctx context.Context, dir string, check func() error) (err error) {
	if dir, err = s.Home.checkTarget(dir); err != nil {
		return err
	}
	work, err := os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".partial")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	to := &Dir{From: s.Home, Path: filepath.Join(work, "store")}
	if s.Home.Dir != "" {
		to.Originals = os.DirFS(s.Home.Dir)
	}
	s.Options.Root, _ = os.Stat(s.Home.Dir) // nil in memory
	res, err := Copy(ctx, s, to, s.Options)
	if err == nil && res.LogEnd == 0 && len(s.Home.Logs) > 0 {
		err = newdir.In(to.Path, forgetLogDirs)
	}
	if err = cmp.Or(check(), err); err != nil {
		return err
	}
	return to.Finish(dir)
}

// forgetLogDirs removes the log's directories from the marker of a backup. Without a segment of its own, the backup would
// pass for a store that was moved without its log.
func forgetLogDirs(fsys mappedfile.FS) error {
	marker, err := ownfile.LoadMarker(fsys)
	if err != nil {
		return err
	}
	marker.Log = nil
	return ownfile.SaveMarker(fsys, marker)
}

// checkTarget returns the absolute path of a new directory outside the store.
func (h Home) checkTarget(dir string) (string, error) {
	dir = newdir.Resolve(dir)
	if _, err := os.Lstat(dir); err == nil {
		return "", fmt.Errorf("%w: a snapshot needs a new directory", fs.ErrExist)
	}
	return dir, newdir.CheckOutside(dir, append([]string{h.Dir}, h.Logs...)...)
}

// FS implements [Source].
func (s *OpenStore) FS() mappedfile.FS { return s.Files }

// IndexShape implements [Source].
func (s *OpenStore) IndexShape() index.Shape { return s.Index }

// List implements [Source].
func (s *OpenStore) List(dir string) (entries []Entry, err error) {
	names, err := s.Files.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, n := range names {
		if info, err := s.describe(path.Join(dir, n.Name()), n); err == nil {
			entries = append(entries, Entry{n.Name(), info})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return entries, err
}

// describe follows a symbolic link. At the top it follows only links to folders of the store: others may lead anywhere.
func (s *OpenStore) describe(name string, e fs.DirEntry) (fs.FileInfo, error) {
	if s.Home.Dir == "" || e.Type() != fs.ModeSymlink {
		return e.Info()
	}
	if _, err := s.Files.ReadDir(name); err != nil && path.Dir(name) == "." {
		return e.Info()
	}
	return os.Stat(s.Home.path(name))
}

// Open implements [Source].
func (s *OpenStore) Open(name string) (*File, error) {
	var f mappedfile.File
	closer, err := s.OpenFiles.Admit(func() (_ io.Closer, err error) { f, err = s.Files.OpenFile(name, os.O_RDONLY, 0); return f, err })
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, closer.Close())
	}
	return &File{f, closer, size}, nil
}

// Log implements [Source]. It lists no segment of a batch that may still be taken back.
func (s *OpenStore) Log() (segments []Segment, err error) {
	var files []mappedfile.SegmentInfo
	s.CommitLog.Hold(func() { files = s.CommitLog.Queue().Segments() })
	for _, f := range files {
		segments = append(segments, Segment{File: f.Name, Start: f.Start, Length: f.Length})
	}
	return segments, s.CommitLog.Queue().Commit()
}

// RecordsEnd implements [Source].
func (s *OpenStore) RecordsEnd(seg Segment, _ *File) (end int64, err error) {
	s.CommitLog.Hold(func() { end = s.CommitLog.Queue().Written() })
	return min(max(0, end-seg.Start), seg.Length), s.CommitLog.Queue().Commit()
}
