package snapshot

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Result summarizes a snapshot. LeftOut counts the non-zero bytes after the last record: a write in progress or a torn record.
type Result struct {
	LogEnd, Bytes, LeftOut int64
	Shared, Copied         int
}

// Copy makes a snapshot. Full segments are shared if possible, and other files are copied sparsely.
func Copy(ctx context.Context, from Source, to Target, o Options) (Result, error) {
	s := &copier{Options: o, from: from, to: to, above: []fs.FileInfo{o.Root}}
	if err := s.run(ctx, s.findTiered, s.copyOwnTimerFiles, s.copyConfig, s.copyDerived, s.copyLog, s.cut, s.copyTiered); err != nil {
		return Result{}, err
	}
	return s.out, nil
}

func (s *copier) run(ctx context.Context, steps ...func(context.Context) error) error {
	defer func() { _ = s.tiered.dir.Close() }() // only read
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// copier is one run of Copy or CopyState.
type copier struct {
	Options
	from  Source
	to    Target
	out   Result
	units []fileCopy
	index []fileCopy
	above []fs.FileInfo // the parents of the current folder, to detect link cycles

	scope        scope
	logStart     int64
	kept         map[string]kept.File // what copyKept has given to the target, by name
	tiered       tieredCopy
	timersCopied bool
}

// fileCopy is a copied file that the final cut may change. Only zeros follow its used bytes.
type fileCopy struct {
	name       string
	used, size int64
}

// errGone reports a file that was removed after it was listed.
var errGone = errors.New("the file was removed meanwhile")

func (s *copier) copyConfig(ctx context.Context) error {
	return s.copyTop(ctx, func(name string) bool { return name == derive.CheckpointFile || name == layout.Config })
}

// copyDerived copies everything else but the log.
func (s *copier) copyDerived(ctx context.Context) error {
	return s.copyTop(ctx, func(name string) bool {
		return name != layout.CommitLog && name != layout.Config && name != layout.Checkpoint
	})
}

// copyTop copies some entries of the store directory.
func (s *copier) copyTop(ctx context.Context, wanted func(name string) bool) error {
	entries, err := s.from.List(".")
	if err != nil {
		return err
	}
	return s.copyEntries(ctx, ".", slices.DeleteFunc(entries, func(e Entry) bool { return !wanted(e.Name) }))
}

// copyEntries copies entries of a folder. It takes segments newest first and stops at one that retention has deleted,
// because the other order could leave a gap.
func (s *copier) copyEntries(ctx context.Context, dir string, entries []Entry) error {
	last, expired := int64(-1), false
	if len(entries) > 1 {
		last = s.lastWritten(dir, entries)
	}
	if last >= 0 && !s.Clean {
		slices.Reverse(entries)
	}
	for _, e := range entries {
		start, isSegment := mappedfile.ParseSegmentName(e.Name)
		if isSegment && expired {
			continue
		}
		err := s.copyEntry(ctx, path.Join(dir, e.Name), e.Info, isSegment && start < last)
		if errors.Is(err, errGone) {
			byRetention := isSegment && start <= last && !s.Clean
			expired = expired || byRetention
		} else if err != nil {
			return err
		}
	}
	return nil
}

// copyEntry copies a file or a folder. full is set for a segment that a later one follows.
func (s *copier) copyEntry(ctx context.Context, name string, info fs.FileInfo, full bool) error {
	f := layout.Of(name)
	ofOurMember := f.Is(layout.Member) && f.Owner == layout.Ours
	changedByRounds := !s.Clean && f.Is(layout.Rounds)
	switch {
	case ctx.Err() != nil || f.Is(layout.Transient) || ofOurMember || s.outOfScope(name):
		return ctx.Err()
	case s.skipsTimerFile(name) || name == s.tiered.root || changedByRounds: // other steps copy these
	case !fs.ValidPath(name):
		s.leaveOut(name, "not a valid name")
	case info.IsDir():
		return s.copyFolder(ctx, name, info)
	case !info.Mode().IsRegular():
		s.leaveOut(name, "not a regular file")
	case s.Clean || !f.Is(layout.Outlives):
		return s.copyFile(name, full && f.Is(layout.AppendOnly))
	}
	return nil
}

func (s *copier) leaveOut(name, why string) {
	if s.LeftOut != nil {
		s.LeftOut(name, why)
	}
}

func (s *copier) copyFolder(ctx context.Context, name string, info fs.FileInfo) error {
	if slices.ContainsFunc(s.above, func(above fs.FileInfo) bool { return os.SameFile(above, info) }) {
		s.leaveOut(name, "a link to one of its parent folders")
		return nil
	}
	s.above = append(s.above, info)
	defer func() { s.above = s.above[:len(s.above)-1] }()
	entries, err := s.from.List(name)
	switch {
	case err != nil:
		return err
	case len(entries) == 0:
		return s.to.Mkdir(name)
	case slices.Contains(s.LogFolders, name):
		return nil // the log is copied last
	case s.CopyTogether != nil:
		if entries, err = s.CopyTogether(name, entries, s.copyDatabaseFile); err != nil {
			return err
		}
	}
	return s.copyEntries(ctx, name, entries)
}

// lastWritten returns the start of the last used segment in a folder, or -1.
func (s *copier) lastWritten(dir string, entries []Entry) int64 {
	for _, e := range slices.Backward(entries) {
		if start, ok := mappedfile.ParseSegmentName(e.Name); ok && e.Info.Mode().IsRegular() && s.hasData(path.Join(dir, e.Name)) {
			return start
		}
	}
	return -1
}

// hasData reports whether a file exists and may hold more than zeros.
func (s *copier) hasData(name string) bool {
	f, err := s.from.Open(name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	return !f.isZero()
}

// copyFile copies a file. If it never changes, the target may share it instead.
func (s *copier) copyFile(name string, constant bool) error {
	if constant {
		if shared, err := s.share(name); shared || err != nil {
			return err
		}
	}
	version := s.version(name, s.Clean)
	f, err := s.from.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return errGone
	} else if err != nil {
		return err
	}
	defer f.Close()
	return s.copyOrReuse(name, f, version)
}

// share reports whether the target has cloned or linked a file.
func (s *copier) share(name string) (bool, error) {
	switch err := s.to.Share(name); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, errors.ErrUnsupported):
		return false, nil
	case err != nil:
		return false, err
	}
	s.out.Shared++
	return true, nil
}

// version returns the version under which the target keeps a copy, or "". A file is final if neither a broker nor the
// cut will change it.
func (s *copier) version(name string, final bool) string {
	if _, keeps := s.to.(Keeper); !keeps || !final || s.Version == nil {
		return ""
	}
	return s.Version(name)
}

// copyOrReuse copies a file, unless the target has this version already.
func (s *copier) copyOrReuse(name string, f *File, version string) error {
	keeper, _ := s.to.(Keeper)
	if version != "" && keeper.Reuse(name, version) {
		s.out.Copied++
		return nil
	}
	base := path.Base(name)
	isIndex := path.Dir(name) == recovery.IndexDir && len(base) == len("yyyyMMddHHmmssSSS") && strings.Trim(base, "0123456789") == ""
	if isIndex && f.Size == 0 && !s.Clean {
		return nil // the broker is creating it
	}
	used, err := s.copyBytes(name, f, f.Size, f.Size)
	switch {
	case err != nil:
		return err
	case version != "":
		return keeper.Copied(name, version)
	case layout.Of(name).Is(layout.Units):
		s.units = append(s.units, fileCopy{name, used, f.Size})
	case isIndex:
		s.index = append(s.index, fileCopy{name, used, f.Size})
	}
	return nil
}

func (s *copier) copyWhole(name string, f *File) error {
	_, err := s.copyBytes(name, f, f.Size, f.Size)
	return err
}

// copyBytes copies the first n bytes of f to a new file of the given size. It skips zeros, and returns where the data ends.
func (s *copier) copyBytes(name string, f *File, n, size int64) (used int64, err error) {
	to, err := s.to.Create(name, size)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, to.Close()) }()
	s.out.Copied++
	c, err := sparse.Copy(to, io.NewSectionReader(f.Reader, 0, n))
	s.out.Bytes += c.Data
	return c.Used, err
}
