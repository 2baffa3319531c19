// Package vacancy finds out whether a directory is without any record, and replaces the content of such a directory.
//
// The directory is often the root of a volume, and its log may lie on other volumes. So the new content cannot grow beside it
// and arrive by a rename. It grows in place, under the mark [layout.Restore].
//
// # Invariants
//
//   - The mark is durable before any other file changes, and goes after all others are durable. Nothing opens a marked directory.
//   - Doubt counts as use. A store whose records have expired, or whose queues have outlived its log, is never replaced.
//   - Only files of a store are deleted.
package vacancy

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Content describes a directory. The zero value is one without files.
type Content struct {
	// Used means that the directory has a record, or a sign of one. The other fields are then incomplete.
	Used bool
	// Unfinished means that it has the mark. The other fields are then unset.
	Unfinished bool
	// Store means that it has files of a store, such as settings. Member means that this store belongs to a broker group.
	Store, Member bool
	// Foreign names a file or folder that no store has, if there is one.
	Foreign string
}

// Replaceable reports whether replacing the directory's content loses no record, and meets nobody else's files.
func (c Content) Replaceable() bool { return !c.Used && c.Foreign == "" }

// Examine describes a directory, and changes nothing. For a store with records, it reads only a few bytes.
func Examine(fsys mappedfile.FS) (Content, error) {
	if marked, _ := safefile.Exists(fsys, layout.Restore); marked { // the walk reports a directory that cannot be read
		return Content{Unfinished: true}, nil
	}
	e := &examiner{fsys: fsys}
	e.Member, _ = safefile.Exists(fsys, layout.MemberIdentity) // as above
	err := e.walk(".")
	if errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) { // opening the store names the damage, or the other writer
		return Content{Used: true}, nil
	}
	return e.Content, err
}

type examiner struct {
	Content
	fsys mappedfile.FS
}

func (e *examiner) walk(dir string) error {
	entries, err := list(e.fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if dir == layout.CommitLog {
		e.Used = e.Used || startsLate(entries)
	}
	for _, entry := range entries {
		if err != nil || e.Used {
			break
		}
		err = e.add(path.Join(dir, entry.Name()), entry)
	}
	return err
}

// list leaves out lost+found, which may lie at the top of each volume.
func list(fsys mappedfile.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.LostAndFound }), err
}

// startsLate reports whether a log has lost its first segment, as under retention.
func startsLate(segments []fs.DirEntry) bool {
	for _, s := range segments {
		if start, ok := mappedfile.ParseSegmentName(s.Name()); ok {
			return start > 0
		}
	}
	return false
}

func (e *examiner) add(name string, entry fs.DirEntry) error {
	row := layout.Of(name)
	isLinkToFolder := entry.Type() == fs.ModeSymlink && row.Name == name && row.Is(layout.Folder)
	switch {
	case !row.Known():
		e.Foreign = name
	case name == layout.Lock, row.Name == layout.AccessRules: // these stay
	case name == layout.Import:
		e.Used = true
	case entry.IsDir() && row.Is(layout.Listed):
		return e.walk(name)
	case row.Is(layout.Member), row.Is(layout.Transient), row.Is(layout.Cache):
		e.Store = true
	case entry.IsDir(), isLinkToFolder:
		return e.walk(name)
	case row.Is(layout.Folder):
		return e.addSegment(name, row)
	default:
		e.Store, e.Used = true, showsRecords(row)
	}
	return nil
}

// addSegment examines a file in a folder such as the log or the queues. A store may create a segment before its first record.
func (e *examiner) addSegment(name string, row layout.File) error {
	if strings.Trim(path.Base(name), "0123456789") != "" {
		e.Foreign = name
		return nil
	}
	e.Store = true
	if row.Name == layout.Index { // an empty index file has a header
		return nil
	}
	f, err := e.fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	size, err := f.Size()
	if err != nil {
		return err
	}
	first, err := sparse.NextByte(f, 0, size)
	e.Used = first < size
	return err
}

// showsRecords reports whether a store writes a small file only after it has had a record.
func showsRecords(row layout.File) bool {
	return slices.Contains([]string{
		layout.KeptList, layout.KeptPrefix + "[0-9]*",
		layout.Ends, layout.Catalog, layout.Losses, layout.Missed, layout.Moved, layout.EraseJournal, layout.TieredMetadata, layout.TieredFloors,
	}, row.Name)
}
