package resume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
)

var errNotNew = errors.New("the directory is not empty: import creates a new store")

// ErrNothingImported accompanies the error of an import that has left nothing behind.
var ErrNothingImported = errors.New("nothing was imported")

// movingFile exists in the work directory while the files of the complete store move out of it.
const movingFile = "moving"

// Import is the target of an import. The store grows in a work directory inside it, because the target may be a mount
// point.
type Import struct {
	*workdir.Work
	dir   string
	logs  []string // absolute paths of --commitlog
	fresh *Fresh   // nil if an earlier run began the import
}

// OpenImport prepares a directory that is missing, empty, or holds an unfinished import with the same options.
func OpenImport(dir string, o *rocketstore.Options) (t *Import, err error) {
	t = &Import{dir: dir}
	work := filepath.Join(dir, layout.Import)
	if !input.Exists(work) {
		if names, err := volume.List(os.ReadDir, dir); err == nil && len(names) > 0 {
			return nil, t.NotEmpty()
		}
		if t.fresh, err = FreshAt(dir, o.LogDirs); err != nil {
			return nil, err
		}
		if err := volume.MkdirAll(work, 0o750); err != nil {
			return nil, err
		}
	}
	for _, log := range o.LogDirs {
		t.logs = append(t.logs, absolutePath(log))
	}
	if t.Work, err = workdir.Open(work, ImportCommand(o, t.logs)); err != nil {
		return nil, err
	}
	if err := t.takeBack(); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// ImportCommand describes an import by the flags that shape its result.
func ImportCommand(o *rocketstore.Options, logs []string) string {
	words := []string{"import"}
	for flag, value := range map[string]any{
		"segment-size": o.SegmentSize, "queue-segment-size": o.QueueSegmentSize, "state-segment-size": o.StateSegmentSize,
		"redo-segment-size": o.RedoSegmentSize, "index-slots": o.IndexSlots, "index-entries": o.IndexEntries,
		"delay-levels": o.Recovery.DelayLevels, "dialect": o.Dialect,
	} {
		if text := fmt.Sprint(value); text != "" && text != "0" {
			words = append(words, "--"+flag+" "+remedy.Quote(text))
		}
	}
	if len(logs) > 0 {
		words = append(words, "--commitlog "+remedy.QuoteList(logs...))
	}
	slices.Sort(words[1:])
	return strings.Join(words, " ")
}

// NotEmpty returns the error for a target that already holds something.
func (t *Import) NotEmpty() error { return fmt.Errorf("%s: %w", t.dir, errNotNew) }

// takeBack undoes an interrupted publish. It refuses any other file beside the work directory.
func (t *Import) takeBack() error {
	entries, err := volume.List(os.ReadDir, t.dir)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == layout.Import || t.holdsLog(e.Name()) })
	if len(entries) > 0 && !input.Exists(t.File(movingFile)) {
		return t.NotEmpty()
	}
	if err := moveEntries(entries, t.dir, t.Result()); err != nil {
		return err
	}
	if err := safefile.SyncDir(t.Result()); err != nil {
		return err
	}
	if err := safefile.SyncDir(t.dir); err != nil {
		return err
	}
	return os.RemoveAll(t.File(movingFile))
}

// holdsLog reports whether --commitlog names an entry of the target, or a folder below that entry.
func (t *Import) holdsLog(name string) bool {
	return slices.ContainsFunc(t.logs, func(log string) bool { return IsBelow(log, filepath.Join(t.dir, name)) })
}

// Publish moves the closed store into the target. The store opens only once the work directory is gone.
func (t *Import) Publish() error {
	entries, err := os.ReadDir(t.Result())
	if err != nil {
		return err
	}
	if err := newdir.In(t.Result(), t.recordFinalPlace); err != nil {
		return err
	}
	if err := safefile.WriteFile(t.File(movingFile), nil, 0o640); err != nil {
		return err
	}
	if err := moveEntries(entries, t.Result(), t.dir); err != nil {
		return err
	}
	const done = layout.Import + ".done" // unlike a removal, a rename cannot stop halfway
	return newdir.In(t.dir, func(fsys mappedfile.FS) error {
		return newdir.Finish(fsys, ".", func() error {
			if err := t.Close(); err != nil {
				return err
			}
			if err := fsys.Rename(layout.Import, done); err != nil {
				return err
			}
			return os.RemoveAll(filepath.Join(t.dir, done))
		})
	})
}

// recordFinalPlace writes the target's path into the store's marker. A store that has moved forgets its log directories.
func (t *Import) recordFinalPlace(fsys mappedfile.FS) error {
	marker, err := ownfile.LoadMarker(fsys)
	if err != nil || marker.Log == nil {
		return err
	}
	if marker.Log.Store, err = filepath.EvalSymlinks(absolutePath(t.dir)); err != nil {
		return err
	}
	return ownfile.SaveMarker(fsys, marker)
}

// moveEntries moves entries of one folder to another. It replaces nothing, and the caller syncs both folders.
func moveEntries(entries []fs.DirEntry, from, to string) error {
	for _, e := range entries {
		if input.Exists(filepath.Join(to, e.Name())) {
			return fmt.Errorf("both %s and %s hold %s: %w", from, to, e.Name(), errNotNew)
		}
	}
	for _, e := range entries {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// Abandon ends a failed import. It removes what this run created, but never the work of an earlier run.
func (t *Import) Abandon(cause error) error {
	if t.Resumed {
		kept := strings.Join(append([]string{t.Path}, t.logs...), " and the segments in ")
		return errors.Join(cause, fmt.Errorf("the unfinished import is kept: resume it with its original input, or remove %s", kept), t.Close())
	}
	err := errors.Join(cause, ErrNothingImported, t.Remove())
	if t.fresh != nil {
		err = errors.Join(err, t.fresh.Undo())
	}
	return err
}
