package take

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// onBackup completes a verb whose first argument is the URL of a backup.
func onBackup(cmd *cobra.Command, run func(*backups.Backup) error) *cobra.Command {
	var f buckets.Flags
	f.AddTo(cmd)
	cmd.Long += "\n\n" + buckets.Help
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		b, err := f.Backup(args[0], backup.Options{})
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
	// Writers are those of the whole history, the newest first.
	Writers []writerRow `json:"writers"`
}

type writerRow struct {
	Store string `json:"store"`
	Place string `json:"place"`
	Since int64  `json:"since"`
	Until int64  `json:"until"`
}

func backupListVerb(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list URL",
		Short: "Show the times that can be restored",
		Long: `Show the times and physical offsets at which a restore can end, the newest history first.

  whole    restore gives the store as it was
  partial  the bucket lacks older parts of that store, so restore needs --since
  gap      the bucket lacks these records
  locked   the key file lacks the key of these records

WRITER is the store that has uploaded the history last. The exit status is 1 for a gap, or if URL has
no backup. It is 2 if a key is missing, or if objects must be thawed. Only verify finds damaged objects.`,
		Args: cobra.ExactArgs(1),
	}
	return onBackup(cmd, func(b *backups.Backup) error {
		histories, err := b.Histories(cmd.Context())
		if err != nil {
			return err
		}
		if len(histories) == 0 {
			a.Missing(fmt.Errorf("%s has no backup", cmd.Flags().Arg(0)))
		}
		printRanges(a, histories)
		reportHistories(a, histories)
		return nil
	})
}

func printRanges(a *cli.App, histories []backups.History) {
	idWidth := len("HISTORY")
	for _, h := range histories {
		idWidth = max(idWidth, len(h.ID))
	}
	t := a.Table(cli.Left("KIND", 7), cli.Left("SINCE", 24), cli.Left("UNTIL", 24), cli.Right("FROM", 14), cli.Right("TO", 14),
		cli.Left("HISTORY", idWidth), cli.Left("WRITER", 0))
	for _, h := range histories {
		var writer history.Writer
		if len(h.Writers) > 0 {
			writer = h.Writers[0]
		}
		for _, r := range rangeRows(h) {
			t.Add(r, r.Kind, cli.Clock(r.Since), cli.Clock(r.Until), r.From, r.To, r.History, writer)
		}
	}
}

func rangeRows(h backups.History) (rows []rangeRow) {
	writers := []writerRow{}
	for _, w := range h.Writers {
		writers = append(writers, writerRow{w.Store, w.Place, w.Since, w.Until})
	}
	add := func(kind string, r history.Span) {
		rows = append(rows, rangeRow{h.ID, kind, max(0, r.Oldest), max(0, r.Time), r.From, r.To, writers})
	}
	for _, r := range h.Ranges {
		if r.Partial {
			add("partial", r.Span)
		} else {
			add("whole", r.Span)
		}
	}
	for _, r := range h.Gaps {
		add("gap", r)
	}
	for _, part := range h.Locked {
		add("locked", part.Span)
	}
	slices.SortStableFunc(rows, func(a, b rangeRow) int { return cmp.Compare(a.From, b.From) })
	return rows
}

// reportHistories prints what the table does not show, and sets the exit status.
func reportHistories(a *cli.App, histories []backups.History) {
	var frozen []string
	for _, h := range histories {
		for i := 1; i < len(h.Writers); i++ {
			a.Remark(fmt.Sprintf("the writer of history %s changed at %s from %v to %v",
				h.ID, cli.Clock(h.Writers[i-1].Since), h.Writers[i], h.Writers[i-1]))
		}
		if len(rangeRows(h)) == 0 {
			a.Remark("the backup has the settings of a store, but no record")
		}
		if len(h.Gaps) > 0 {
			a.Raise(cli.StatusFindings)
		}
		for _, part := range h.Locked {
			a.Trouble(part.Err())
		}
		frozen = append(frozen, h.Frozen...)
	}
	slices.Sort(frozen)
	for _, name := range slices.Compact(frozen) {
		a.Trouble(fmt.Errorf("%s is in an archive class: thaw it before a restore that needs it", name))
	}
}

func backupVerifyVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	cmd := &cobra.Command{
		Use:   "verify URL [--store STORE]",
		Short: "Fetch and check every object",
		Long: `Fetch and check every object of a backup. The exit status is 1 if one is changed or missing.
It is 2 if one could not be checked, as without the right to read it, its key, or a thaw.
--store also compares the backup with a store's log and kept files. That finds repairs, which an upload does not notice.`,
		Args: cobra.ExactArgs(1),
	}
	store := cmd.Flags().String("store", "", "compare with the log and the kept files of this store directory")
	flags.AddLogDirs(cmd, &r.LogDirs)
	return onBackup(cmd, func(b *backups.Backup) error {
		switch {
		case cmd.Flags().Changed("store"):
			return stores.Read(a, &r, *store, func(d *read.Dir) error { return verifyBackup(a, b, history.VerifyOptions{Store: d.FS}) })
		case len(r.LogDirs) > 0:
			return errors.New("--commitlog goes with --store")
		}
		return verifyBackup(a, b, history.VerifyOptions{})
	})
}

func verifyBackup(a *cli.App, b *backups.Backup, o history.VerifyOptions) error {
	bar := a.Progress()
	o.Progress = bar.Update
	v, err := b.Verify(a.Verb.Context(), o)
	bar.Clear()
	if errors.Is(err, fs.ErrNotExist) { // all objects are missing
		a.Missing(err)
		return nil
	} else if v == nil || a.Verb.Context().Err() != nil {
		return err
	}
	a.Remarks(v.Warnings)
	for _, text := range v.Problems {
		a.Missing(errors.New(text))
	}
	for _, text := range v.Unchecked {
		a.Trouble(errors.New(text))
	}
	if err != nil { // a summary without problems would look like a sound backup
		return err
	}
	if a.JSON {
		return a.Line(map[string]any{"objects": v.Objects, "bytes": v.Bytes, "problems": len(v.Problems)})
	}
	a.Labeled("verified", "objects: %d, bytes: %d, problems: %d", v.Objects, v.Bytes, len(v.Problems))
	return nil
}

func backupPruneVerb(a *cli.App) *cobra.Command {
	var maxAge time.Duration
	cmd := &cobra.Command{
		Use:   "prune URL [--older-than AGE]",
		Short: "Delete the objects that are no longer needed",
		Long: `Delete what no restore to a moment within --older-than needs. The newest moment always stays, with
the whole log that its store had. Without --older-than, no message is deleted.

It also deletes the leftovers of killed uploads, and thins out states to one an hour after a day.
It is safe beside an upload. The exit status is 1 if the bucket refuses a deletion.`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().Var((*flags.Age)(&maxAge), "older-than", "give up the moments before this age or time, such as 30d")
	inUse := cmd.Flags().String("history", "", "the history in use; the others go once they are old enough")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show what would be deleted; --json names the objects")
	return onBackup(cmd, func(b *backups.Backup) error {
		if cmd.Flags().Changed("older-than") && maxAge <= 0 {
			return errors.New("--older-than must be a positive age, or a time in the past")
		}
		p, err := b.Prune(cmd.Context(), maxAge, history.PruneOptions{DryRun: *dryRun, History: *inUse})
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
