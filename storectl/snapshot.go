package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/recovery"
)

var errSnapshotTo = errors.New("already exists: a snapshot needs a new directory")

func (a *app) snapshot() *cobra.Command {
	var r reading
	var to, share string
	ways := []string{"auto", "clone", "link", "copy"}
	cmd := &cobra.Command{
		Use:   "snapshot DIR --to NEW",
		Short: "Back up a store, even while a broker runs on it",
		Long: `Back up a store into the directory NEW, even while a broker runs on DIR. Full files are cloned if
the file system supports it, or else hard-linked, so they take no extra space. Files in use are
copied up to the last record. Opening the backup adds any missing queue units. NEW appears only when
the backup is complete.

rocketstore breaks a hard link before it writes to the file, but RocketMQ does not. If RocketMQ will
open the backup, use --share clone or --share copy.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(ways, share) {
				return fmt.Errorf("--share %s: must be auto, clone, link or copy", share)
			}
			if _, err := os.Lstat(to); err == nil {
				return fmt.Errorf("%s: %w", to, errSnapshotTo)
			}
			return r.with(args[0], func(d *inspect.Dir) error {
				logs, err := r.logs(args[0])
				if err != nil {
					return err
				}
				t := &snapshotDir{from: args[0], logs: logs, to: filepath.Clean(to) + ".partial", share: share}
				if err := os.Mkdir(t.to, 0o750); err != nil {
					return err
				}
				s, err := d.Snapshot(cmd.Context(), t, a.finding)
				if err == nil {
					err = t.finish(to)
				}
				if err != nil {
					return errors.Join(fmt.Errorf("snapshot of %s: %w", args[0], err), os.RemoveAll(t.to))
				}
				return a.table(column{"LOG END", -14}, column{"SHARED", -8}, column{"COPIED", -8}, column{"BYTES", -14}, column{"LEFT OUT", -10}, column{"LOOKED AT", 0}).
					row(s, s.LogEnd, s.Shared, s.Copied, s.Bytes, s.LeftOut, clock(s.At))
			})
		},
	}
	r.flags(cmd)
	cmd.Flags().StringVar(&to, "to", "", "directory to create")
	cmd.Flags().StringVar(&share, "share", "auto", "how full files are shared: auto, clone, link or copy")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

// snapshotDir is the directory of a snapshot in progress.
type snapshotDir struct {
	from, to string
	logs     []string // commit log directories outside from
	share    string
}

// path returns a file's path in the snapshot and creates its parent folders.
func (s *snapshotDir) path(name string) (string, error) {
	p := filepath.Join(s.to, filepath.FromSlash(name))
	return p, os.MkdirAll(filepath.Dir(p), 0o750)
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
	if s.share == "copy" {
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
	p, err := s.path(name)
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
	p, err := s.path(name)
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
	return syncedFile{f}, nil
}

// Open implements inspect.SnapshotTarget.
func (s *snapshotDir) Open(name string) (inspect.SnapshotFile, error) {
	f, err := os.OpenFile(filepath.Join(s.to, filepath.FromSlash(name)), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return syncedFile{f}, nil
}

// Mkdir implements inspect.SnapshotTarget.
func (s *snapshotDir) Mkdir(name string) error {
	return os.MkdirAll(filepath.Join(s.to, filepath.FromSlash(name)), 0o750)
}

// finish syncs all folders and renames the snapshot to its final name.
func (s *snapshotDir) finish(name string) error {
	err := filepath.WalkDir(s.to, func(p string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			err = syncFolder(p)
		}
		return err
	})
	if err == nil {
		err = os.Rename(s.to, name)
	}
	if err == nil {
		err = syncFolder(filepath.Dir(filepath.Clean(name)))
	}
	return err
}

// syncedFile syncs on Close.
type syncedFile struct{ *os.File }

// Close implements io.Closer.
func (f syncedFile) Close() error { return errors.Join(f.Sync(), f.File.Close()) }
