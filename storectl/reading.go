package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// reading holds the flags that the read-only verbs share: the log's directories and the expected file sizes.
type reading struct {
	logDirs []string
	sizes   inspect.Sizes
}

// logDirsFlag adds the flag that names the directories of the commit log.
func logDirsFlag(cmd *cobra.Command, dirs *[]string) {
	cmd.Flags().StringSliceVar(dirs, "commitlog", nil,
		"commit log directories outside DIR, separated by commas (storePathCommitLog)")
}

// tieredFlag adds --tiered to a verb that opens an existing store. The broker has its own, which overrides a setting.
func (a *app) tieredFlag(verb *cobra.Command) {
	if f := verb.Flags(); f.Lookup("commitlog") != nil && verb.Name() != "broker" && verb.Name() != "import" {
		f.StringVar(&a.tiered, "tiered", "", "folder of tiered storage, if it is outside DIR (tieredStoreFilePath)")
	}
}

func (r *reading) flags(cmd *cobra.Command) {
	logDirsFlag(cmd, &r.logDirs)
	f := cmd.Flags()
	f.Int64Var(&r.sizes.CommitLog, "segment-size", 0, "fail unless the commit log files have this many bytes")
	f.Int64Var(&r.sizes.Queue, "queue-segment-size", 0, "fail unless the consume queue files have this many bytes")
	f.Int32Var(&r.sizes.IndexSlots, "index-slots", 0, "fail unless the index files have this many slots")
	f.Int32Var(&r.sizes.IndexEntries, "index-entries", 0, "fail unless the index files have room for this many entries")
}

// seen prints when a store was read, if a broker may be running on it. Later changes are not in the output.
func (a *app) seen(d *inspect.Dir, at time.Time) {
	switch {
	case d.Clean():
	case a.json:
		a.note(map[string]map[string]int64{"looked": {"at": at.UnixMilli()}}) // ms
	default:
		fmt.Fprintf(a.errOut, "looked at %s: not stopped cleanly, or running\n", clock(at.UnixMilli()))
	}
}

// withDir opens a store directory, or a zip or tar archive of one, and calls f with it.
func (a *app) withDir(r *reading, name string, f func(*inspect.Dir) error) (err error) {
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	if _, err := os.Stat(a.tiered); a.tiered != "" && err != nil {
		return fmt.Errorf("--tiered: %w: mount its disk or correct the path", err)
	}
	store := a.store()
	store.Dir, store.LogDirs, store.Archive, store.Reading = name, r.logDirs, info.Mode().IsRegular(), true
	store.GuessSizes = func() map[string]int64 { return guessSizes(a.verb.Context(), name, r.logDirs) }
	logs, err := r.logs(name)
	if c, ok := errors.AsType[*mappedfile.CorruptError](err); ok { // print it now, because a verb may read several stores
		err = &mappedfile.CorruptError{File: c.File, Offset: c.Offset, Err: errors.New(store.ErrorText(c.Err))}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fsys := mappedfile.ReadFS(name, recovery.QueueDir)
	if info.Mode().IsRegular() {
		archive, err := os.Open(name)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, archive.Close()) }()
		if fsys, err = inspect.OpenArchive(archive, info.Size()); err != nil {
			return withStoreHint(name, fmt.Errorf("%s: %w", name, err))
		}
	}
	d, err := inspect.Open(withLogs(fsys, logs))
	if err != nil {
		return withStoreHint(name, fmt.Errorf("%s: %w", name, err))
	}
	if err := d.Require(r.sizes); err != nil {
		return err
	}
	d.Store, d.TieredDir = store, a.tiered
	a.resolveRetriesIn(d)
	return f(d)
}

// logs returns the commit log directories outside the store.
func (r *reading) logs(name string) ([]string, error) {
	for _, dir := range r.logDirs {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf(`--commitlog: the directory %s is not there: mount its disk or correct the path; write a path with a comma as '"a,b"'`, dir)
		}
	}
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() { // an archive
		return r.logDirs, nil
	}
	return rocketstore.FindLog(name, &rocketstore.Options{LogDirs: r.logDirs})
}

func withLogs(fsys fs.FS, dirs []string) fs.FS {
	logs := make([]fs.FS, len(dirs))
	for i, dir := range dirs {
		logs[i] = os.DirFS(dir)
	}
	return inspect.WithLog(fsys, logs...)
}
