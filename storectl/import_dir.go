package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/owner"
	"github.com/rocketstore/rocketstore/internal/remedy"
	"github.com/rocketstore/rocketstore/internal/safefile"
	"github.com/rocketstore/rocketstore/internal/snapshot"
	"github.com/rocketstore/rocketstore/internal/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// movingFile exists in the work directory while the files of the complete store move out of it.
const movingFile = "moving"

// importDir is the target of an import. The store grows in a work directory inside it, because the target may be a mount
// point.
type importDir struct {
	*workDir
	dir   string
	logs  []string    // absolute paths of --commitlog
	fresh *freshStore // nil if an earlier run began the import
}

// openImportDir prepares a directory that is missing, empty, or holds an unfinished import with the same options.
func openImportDir(dir string, o *rocketstore.Options) (t *importDir, err error) {
	t = &importDir{dir: dir}
	work := filepath.Join(dir, derive.ImportDir)
	if !exists(work) {
		if names, err := volume.List(os.ReadDir, dir); err == nil && len(names) > 0 {
			return nil, fmt.Errorf("%s: %w", dir, errNotNew)
		}
		if t.fresh, err = freshAt(dir, o.LogDirs); err != nil {
			return nil, err
		}
		if err := owner.MkdirAll(work, 0o750); err != nil {
			return nil, err
		}
	}
	for _, log := range o.LogDirs {
		t.logs = append(t.logs, absolutePath(log))
	}
	if t.workDir, err = openWorkDir(work, importJob(o, t.logs)); err != nil {
		return nil, err
	}
	if err := t.takeBack(); err != nil {
		return nil, errors.Join(err, t.close())
	}
	return t, nil
}

// importJob describes an import by the flags that shape its result.
func importJob(o *rocketstore.Options, logs []string) string {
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

func absolutePath(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name
}

// takeBack undoes an interrupted publish. It refuses any other file beside the work directory.
func (t *importDir) takeBack() error {
	entries, err := volume.List(os.ReadDir, t.dir)
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == derive.ImportDir || t.holdsLog(e.Name()) })
	if len(entries) > 0 && !exists(t.file(movingFile)) {
		return fmt.Errorf("%s: %w", t.dir, errNotNew)
	}
	if err := moveEntries(entries, t.dir, t.file(resultFolder)); err != nil {
		return err
	}
	return os.RemoveAll(t.file(movingFile))
}

// holdsLog reports whether --commitlog names an entry of the target, or a folder below that entry.
func (t *importDir) holdsLog(name string) bool {
	return slices.ContainsFunc(t.logs, func(log string) bool {
		rel, err := filepath.Rel(absolutePath(filepath.Join(t.dir, name)), log)
		return err == nil && filepath.IsLocal(rel)
	})
}

// publish moves the closed store into the target. The store opens only once the work directory is gone.
func (t *importDir) publish() error {
	entries, err := os.ReadDir(t.file(resultFolder))
	if err != nil {
		return err
	}
	if err := errors.Join(t.noteFinalPlace(), safefile.WriteFile(t.file(movingFile), nil, 0o640)); err != nil {
		return err
	}
	if err := moveEntries(entries, t.file(resultFolder), t.dir); err != nil {
		return err
	}
	done := t.path + ".done" // unlike a removal, a rename cannot stop halfway
	return errors.Join(t.close(), os.Rename(t.path, done), os.RemoveAll(done), snapshot.SyncFolder(t.dir))
}

// noteFinalPlace writes the target's path into the store's note. A store that has moved forgets its log directories.
func (t *importDir) noteFinalPlace() (err error) {
	fsys, err := mappedfile.OpenDir(t.file(resultFolder), nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fsys.(io.Closer).Close()) }()
	note, err := config.LoadMarker[mappedfile.File](fsys)
	if err != nil || note.Log == nil {
		return err
	}
	if note.Log.Store, err = filepath.EvalSymlinks(absolutePath(t.dir)); err != nil {
		return err
	}
	return config.SaveMarker[mappedfile.File](fsys, note)
}

// moveEntries durably moves entries of one folder to another. It replaces nothing.
func moveEntries(entries []fs.DirEntry, from, to string) error {
	for _, e := range entries {
		if exists(filepath.Join(to, e.Name())) {
			return fmt.Errorf("both %s and %s hold %s: %w", from, to, e.Name(), errNotNew)
		}
	}
	for _, e := range entries {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(snapshot.SyncFolder(to), snapshot.SyncFolder(from))
}

// abandon ends a failed import. It removes what this run created, but never the work of an earlier run.
func (t *importDir) abandon(cause error) error {
	if t.resumed {
		kept := strings.Join(append([]string{t.path}, t.logs...), " and the segments in ")
		return errors.Join(cause, fmt.Errorf("the unfinished import is kept: resume it with its original input, or remove %s", kept), t.close())
	}
	err := errors.Join(cause, errNothingImported, t.remove())
	if t.fresh != nil {
		err = errors.Join(err, t.fresh.undo())
	}
	return err
}
