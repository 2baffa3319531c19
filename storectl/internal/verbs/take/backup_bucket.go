package take

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// onBackup completes a verb whose first argument is the URL of a backup.
func onBackup(cmd *cobra.Command, o *backup.Options, run func(*backup.Backup) error) *cobra.Command {
	var f buckets.Flags
	f.AddTo(cmd)
	cmd.Long += "\n\n" + buckets.Help
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		b, err := f.Backup(args[0], *o)
		if err != nil {
			return err
		}
		return run(b)
	}
	return cmd
}

// rangeRow is a row of backup list. Times are in ms.
type rangeRow struct {
	History string `json:"history"`
	Kind    string `json:"kind"`
	Since   int64  `json:"since"`
	Until   int64  `json:"until"`
	From    int64  `json:"from"`
	To      int64  `json:"to"`
}

func backupListVerb(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list URL",
		Short: "Show the times that can be restored",
		Long: `Show the times and physical offsets at which a restore can end, the newest history first.

  whole    restore gives the store as it was
  partial  the bucket lacks older parts of that store, so restore needs --since
  gap      the bucket lacks these records

The exit status is 1 for a gap, or if URL has no backup. Only verify finds damaged objects.`,
		Args: cobra.ExactArgs(1),
	}
	return onBackup(cmd, &backup.Options{}, func(b *backup.Backup) error {
		histories, err := b.Histories(cmd.Context())
		if err != nil {
			return err
		}
		if len(histories) == 0 {
			a.Missing(fmt.Errorf("%s has no backup", cmd.Flags().Arg(0)))
		}
		t := a.Table(cli.Left("KIND", 7), cli.Left("SINCE", 24), cli.Left("UNTIL", 24), cli.Right("FROM", 14), cli.Right("TO", 14), cli.Left("HISTORY", 0))
		for _, h := range histories {
			if len(h.Gaps) > 0 {
				a.Raise(cli.StatusFindings)
			}
			for _, r := range rangeRows(h) {
				if err := t.Row(r, r.Kind, cli.Clock(r.Since), cli.Clock(r.Until), r.From, r.To, r.History); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func rangeRows(h backup.History) (rows []rangeRow) {
	for i, r := range slices.Concat(h.Ranges, h.Gaps) {
		kind := "whole"
		if i >= len(h.Ranges) {
			kind = "gap"
		} else if r.Partial {
			kind = "partial"
		}
		rows = append(rows, rangeRow{h.ID, kind, millisOf(r.Since), millisOf(r.Until), r.From, r.To})
	}
	slices.SortStableFunc(rows, func(a, b rangeRow) int { return cmp.Compare(a.From, b.From) })
	return rows
}

func backupVerifyVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	cmd := &cobra.Command{
		Use:   "verify URL [--store STORE]",
		Short: "Fetch and check every object",
		Long: `Fetch and check every object of a backup. The exit status is 1 if one is changed or missing.
--store also compares the backup with a store's log. That finds repairs, which an upload does not notice.`,
		Args: cobra.ExactArgs(1),
	}
	store := cmd.Flags().String("store", "", "compare with the log of this store directory")
	flags.AddLogDirs(cmd, &r.LogDirs)
	return onBackup(cmd, &backup.Options{}, func(b *backup.Backup) error {
		switch {
		case cmd.Flags().Changed("store"):
			return stores.Read(a, &r, *store, func(d *inspect.Dir) error { return verifyBackup(a, b, backup.VerifyOptions{Store: d.FS()}) })
		case len(r.LogDirs) > 0:
			return errors.New("--commitlog goes with --store")
		}
		return verifyBackup(a, b, backup.VerifyOptions{})
	})
}

func verifyBackup(a *cli.App, b *backup.Backup, o backup.VerifyOptions) error {
	bar := a.Progress()
	o.Progress = bar.Update
	v, err := b.Verify(a.Verb.Context(), &o)
	bar.Clear()
	if errors.Is(err, fs.ErrNotExist) { // all objects are missing
		a.Missing(err)
		return nil
	} else if err != nil {
		return err
	}
	for _, text := range v.Warnings {
		a.Remark(text)
	}
	for _, text := range v.Problems {
		a.Missing(errors.New(text))
	}
	if a.JSON {
		return a.Line(map[string]any{"objects": v.Objects, "bytes": v.Bytes, "problems": len(v.Problems)})
	}
	a.Labeled("verified", "objects: %d, bytes: %d, problems: %d", v.Objects, v.Bytes, len(v.Problems))
	return nil
}

func backupPruneVerb(a *cli.App) *cobra.Command {
	var o backup.Options
	cmd := &cobra.Command{
		Use:   "prune URL [--older-than AGE]",
		Short: "Delete the objects that are no longer needed",
		Long: `Delete what no restore to a moment within --older-than needs. The newest moment always stays, with
the whole log that its store had. Without --older-than, no message is deleted.

It also deletes the leftovers of killed uploads, and thins out states to one an hour after a day.
It is safe beside an upload. The exit status is 1 if the bucket refuses a deletion.`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().Var((*flags.Age)(&o.MaxAge), "older-than", "give up the moments before this age or time, such as 30d")
	history := cmd.Flags().String("history", "", "the history in use; the others go once they are old enough")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would be deleted; --json names the objects")
	return onBackup(cmd, &o, func(b *backup.Backup) error {
		if cmd.Flags().Changed("older-than") && o.MaxAge <= 0 {
			return errors.New("--older-than must be a positive age, or a time in the past")
		}
		p, err := b.Prune(cmd.Context(), &backup.PruneOptions{DryRun: *dryRun, History: *history})
		if err != nil {
			return err
		}
		for _, id := range p.Others {
			a.Remark("history " + id + " stays until it is old enough, and --history names the one in use")
		}
		for _, text := range p.Warnings {
			a.Missing(errors.New(text))
		}
		if a.JSON {
			return a.Line(map[string]any{"done": !*dryRun, "objects": append([]string{}, p.Deleted...), "bytes": p.Bytes})
		}
		label := "deleted"
		if *dryRun {
			label = "would delete"
		}
		a.Labeled(label, "objects: %d, bytes: %d", len(p.Deleted), p.Bytes)
		return nil
	})
}
