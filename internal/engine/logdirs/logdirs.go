// Package logdirs finds the directories that hold a store's commit log, and refuses a choice that would lose part of it.
package logdirs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Find locates the commit log of the store in dir, from the given directories or else from the store's marker. It returns
// nil for the store's own folder.
func Find(dir string, writable, readOnly []string) (*mappedfile.Folder, error) {
	log := &mappedfile.Folder{Name: derive.CommitLogDir, Dirs: directories(writable), ReadOnly: directories(readOnly)}
	marker, err := loadMarker(dir)
	if err != nil {
		return nil, err
	}
	own, saved := ownLog(dir), marker.Log
	if len(log.Dirs)+len(log.ReadOnly) == 0 && saved != nil {
		if saved.Store == resolved(dir) {
			log.Dirs, log.ReadOnly = saved.Dirs, saved.ReadOnly
		} else if files, err := logFiles(own); err != nil || len(files) == 0 { // else it is a copy with a log of its own
			if errors.Is(err, fs.ErrNotExist) {
				err = nil
			}
			return nil, errors.Join(err, wrongDirs("the log was in %v before the store was moved or copied from %s: name the directories (%v)",
				saved.Dirs, saved.Store, remedy.LogDirs))
		}
	}
	if len(log.Dirs) == 0 {
		log.Dirs = []string{own}
	}
	log.Dirs = slices.DeleteFunc(log.Dirs, func(d string) bool { return slices.Contains(log.ReadOnly, d) })
	if saved != nil && saved.Store != resolved(dir) {
		marker = &ownfile.Marker{}
	} else if saved != nil && anotherHasRun(dir, marker) { // it may have deleted segments
		saved.Start, saved.StartsBy = nil, nil
	}
	if len(log.ReadOnly) > 0 || !slices.Equal(log.Dirs, []string{own}) {
		return log, checkLog(log, marker, own)
	}
	if info, err := os.Lstat(own); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return nil, checkLog(log, marker, own)
	}
	target, err := os.Readlink(own)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(own); err != nil {
		return nil, wrongLog("the log is missing: this is a symbolic link to %s, which is not there: mount its disk (%w)%v", target, err, misplacedLogHint(dir))
	} else if !info.IsDir() {
		return nil, wrongLog("is a symbolic link to %s, which is not a folder", target)
	}
	return log, checkLog(log, marker, own)
}

// List returns the directories that Find locates. It returns nil if the log is in the store's own folder, even if that is a mount or
// a symbolic link.
func List(dir string, writable, readOnly []string) ([]string, error) {
	log, err := Find(dir, writable, readOnly)
	if err != nil || Places(dir, log) == nil {
		return nil, err
	}
	return slices.Concat(log.Dirs, log.ReadOnly), nil
}

// Places describes a result of Find for the store's marker. It returns nil if the log is in the store's own folder, even if
// that is a mount or a symbolic link.
func Places(dir string, log *mappedfile.Folder) *ownfile.LogPlaces {
	if log == nil {
		return nil
	}
	if len(log.ReadOnly) == 0 && slices.Equal(log.Dirs, []string{ownLog(dir)}) {
		return nil
	}
	return &ownfile.LogPlaces{Store: resolved(dir), Dirs: log.Dirs, ReadOnly: log.ReadOnly}
}

// ownLog returns the path of the store's own commitlog folder.
func ownLog(dir string) string { return filepath.Join(absolute(dir), derive.CommitLogDir) }

// absolute returns an absolute path without resolving symbolic links.
func absolute(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		return abs
	}
	return filepath.Clean(dir)
}

// resolved returns an absolute path without symbolic links. The marker uses it to detect a moved or copied store.
func resolved(dir string) string {
	if path, err := filepath.EvalSymlinks(absolute(dir)); err == nil {
		return path
	}
	return absolute(dir)
}

// misplacedLogHint names the folders in dir that look like its log, if any.
func misplacedLogHint(dir string) *remedy.Text {
	return derive.MisplacedLogHint(mappedfile.IOFS(os.DirFS(dir)), derive.OpenWithLogDirs, remedy.Textf(""))
}

// directories returns absolute paths without duplicates.
func directories(names []string) []string {
	var all []string
	for _, name := range names {
		name = absolute(name)
		info, err := os.Stat(name)
		if !slices.ContainsFunc(all, func(other string) bool {
			there, missing := os.Stat(other)
			sameFolder := err == nil && missing == nil && os.SameFile(info, there)
			return other == name || sameFolder
		}) {
			all = append(all, name)
		}
	}
	return all
}

// loadMarker returns the store's marker, or an empty marker if there is none.
func loadMarker(dir string) (_ *ownfile.Marker, err error) {
	fsys, err := mappedfile.OpenDir(dir, &mappedfile.DirOptions{ReadOnly: true})
	if errors.Is(err, fs.ErrNotExist) {
		return &ownfile.Marker{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, fsys.(io.Closer).Close()) }()
	marker, err := derive.LoadMarker(fsys)
	if err != nil {
		return &ownfile.Marker{}, nil //nolint:nilerr // opening reads the marker again and reports the error
	}
	return marker, nil
}

// wrongLog returns the error for a log that is missing or incomplete.
func wrongLog(format string, args ...any) error {
	return &mappedfile.CorruptError{File: derive.CommitLogDir, Err: remedy.Errorf(format, args...)}
}

// wrongDirs returns the error for options that do not lead to the log.
func wrongDirs(format string, args ...any) error {
	return &remedy.ContradictionError{Option: remedy.LogDirs, File: derive.CommitLogDir, Err: remedy.Errorf(format, args...)}
}

// checkLog fails if a log directory is missing or part of the log is elsewhere. Continuing would start an empty log,
// or leave gaps.
func checkLog(log *mappedfile.Folder, marker *ownfile.Marker, own string) error {
	known := []string{own}
	if marker.Log != nil {
		known = append(known, slices.Concat(marker.Log.Dirs, marker.Log.ReadOnly)...)
	}
	chosen := slices.Concat(log.Dirs, log.ReadOnly)
	var starts []int64
	empty, end := "", int64(0)
	for _, d := range chosen {
		files, err := logFiles(d)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			readOnly := slices.Contains(log.ReadOnly, d)
			if readOnly && !slices.Contains(known, d) {
				return wrongDirs("its directory %s is not there: mount its disk, or correct the path (%v)", d, remedy.Option("ReadOnlyLogDirs"))
			}
			existedBefore := d != own && slices.Contains(known, d)
			if existedBefore || readOnly {
				return wrongLog("its directory %s is not there: mount its disk; or name the directories that hold the log now (%v)", d, remedy.LogDirs)
			}
		case err != nil:
			return err
		case len(files) == 0 && slices.Contains(known, d):
			empty = d
		}
		for _, f := range files {
			starts, end = append(starts, f.start), max(end, f.end)
		}
	}
	if len(starts) > 0 && empty != "" {
		if lack := lacksAnEnd(marker, slices.Min(starts), end); lack != "" {
			return wrongLog("%s, and its directory %s is empty: mount its disk, or name only the other directories (%v)", lack, empty, remedy.LogDirs)
		}
	}
	return checkLeftOut(known, chosen, starts)
}

// anotherHasRun reports whether RocketMQ has used the store since the marker was saved. It rewrites the checkpoint long before it
// deletes a segment, whereas we save the marker after the checkpoint. Our earlier releases replace the marker.
func anotherHasRun(dir string, marker *ownfile.Marker) bool {
	stat := func(name string) (fs.FileInfo, error) { return os.Stat(filepath.Join(dir, filepath.FromSlash(name))) }
	if _, err := stat(layout.Abort); err != nil && marker.Clean != nil && marker.Clean.LogEnd < 0 { // we did not stop it
		return true
	}
	checkpoint, err := stat(derive.CheckpointFile)
	saved, failure := stat(layout.Marker)
	return err == nil && failure == nil && checkpoint.ModTime().After(saved.ModTime())
}

// lacksAnEnd describes how the segments fall short of the log in the marker, or returns "". The start in the marker of an earlier
// release counts only after a clean stop, because retention may have run since a checkpoint.
func lacksAnEnd(marker *ownfile.Marker, start, end int64) string {
	switch {
	case marker.Clean == nil:
	case end < marker.Clean.Dispatched:
		return fmt.Sprintf("the segments end at %d, but the log reached %d", end, marker.Clean.Dispatched)
	case marker.Log == nil:
	case marker.Log.StartsBy != nil && start > *marker.Log.StartsBy:
		return fmt.Sprintf("the segments start at %d, but the log started at %d", start, *marker.Log.StartsBy)
	case marker.Clean.LogEnd >= 0 && marker.Log.Start != nil && start > *marker.Log.Start:
		return fmt.Sprintf("the segments start at %d, but the log started at %d", start, *marker.Log.Start)
	}
	return ""
}

// checkLeftOut fails if a known but unlisted directory has segments that the log lacks. Segments before the start of
// the log count as expired.
func checkLeftOut(known, chosen []string, starts []int64) error {
	first := int64(0)
	if len(starts) > 0 {
		first = slices.Min(starts)
	}
	for _, d := range known {
		if slices.Contains(chosen, d) {
			continue
		}
		files, err := logFiles(d)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, f := range files {
			if f.start >= first && !slices.Contains(starts, f.start) {
				return wrongDirs("segment %s is in %s, which is not among the log directories %v: name it too (%v), or move its files there",
					mappedfile.SegmentName(f.start), d, chosen, remedy.LogDirs)
			}
		}
	}
	return nil
}

// logFile is the range of physical offsets in one segment.
type logFile struct{ start, end int64 }

// logFiles lists the segments in dir. It returns none if dir is not a directory; opening reports that.
func logFiles(dir string) ([]logFile, error) {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	var files []logFile
	for _, e := range entries {
		if start, ok := mappedfile.ParseSegmentName(e.Name()); ok {
			f := logFile{start, start}
			if info, err := e.Info(); err == nil {
				f.end += info.Size()
			}
			files = append(files, f)
		}
	}
	return files, err
}
