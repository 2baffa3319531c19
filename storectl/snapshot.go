package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/snapshot"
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
the backup is complete. Compaction logs and tiered storage are always copied, and NEW holds both.

An interrupted snapshot leaves NEW.partial, and the same command resumes it. Files that have changed
meanwhile are copied again, so the backup shows the store at the time of the last run.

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
			return a.read(&r, args[0], func(d *inspect.Dir) error {
				logs, err := r.logs(args[0])
				if err != nil {
					return err
				}
				target := snapshot.Dir{From: snapshot.Home{Dir: args[0], Logs: logs}, Sharing: share}
				s, err := a.backUp(cmd.Context(), d, &snapshotDir{Dir: target}, to)
				if err != nil {
					return fmt.Errorf("snapshot of %s: %w", args[0], err)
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

// backUp makes or resumes a snapshot. After a failure it removes its files, unless they include an earlier run's work.
func (a *app) backUp(ctx context.Context, d *inspect.Dir, t *snapshotDir, to string) (_ *inspect.Snapshot, err error) {
	if t.work, err = openWorkDir(filepath.Clean(to)+".partial", "snapshot of "+absolutePath(t.From.Dir)); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.work.close()) }()
	t.Path = t.work.file(resultFolder)
	if t.journal, err = loadCopyJournal(t.work.file("copies")); err != nil {
		return nil, err
	}
	if t.work.resumed {
		t.Withdraw = t.journal.withdraw
	}
	s, err := d.Snapshot(ctx, t, a.finding)
	if err == nil {
		err = t.save()
	}
	if err == nil {
		err = t.Finish(to)
	}
	switch {
	case errors.Is(err, context.Canceled):
		return nil, errors.Join(resumable(err, t.work.path), t.save())
	case err != nil && t.work.resumed:
		return nil, resumable(err, t.work.path)
	case t.work.resumed:
		a.remark(fmt.Sprintf("resumed an interrupted snapshot; files already copied: %d", t.reused))
	}
	return s, errors.Join(err, t.work.remove())
}
