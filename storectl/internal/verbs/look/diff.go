package look

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func diffVerb(a *cli.App) *cobra.Command {
	var first, second stores.Reading
	var o inspect.DiffOptions
	cmd := &cobra.Command{
		Use:   "diff DIR1 DIR2",
		Short: "Compare the contents of two stores",
		Long: `Compare the contents of two stores, such as a store and its replica, backup or rebuilt files.

diff compares every structure that both stores have: messages, queue units, index entries, and the
state table and redo log of 3.1. Messages are matched by queue and queue offset. Their physical
offset, store time and store host are ignored, so an imported store equals its source. In a replica
or in rebuilt files, the physical offsets must match. Messages in compaction logs and tiered storage
count too. --tiered applies to each store that needs it.

Config files and the checkpoint are compared value by value. Consumer progress, the checkpoint, and
files that only one store has are shown but do not count as differences.

Each difference is a finding with a file and an offset, and makes the exit status 1.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadDerived(a, &first, args[0], func(d1 *inspect.Dir) error {
				return stores.ReadDerived(a, &second, args[1], func(d2 *inspect.Dir) error {
					preferOwnTiered(d1)
					preferOwnTiered(d2)
					reportNotCompared(a, args, d1, d2)
					result, err := inspect.Diff(cmd.Context(), d1, d2, o, func(f inspect.Finding) { printDifference(a, f) })
					if err != nil {
						return err
					}
					if result.Findings > 0 || len(result.Different) > 0 {
						a.Raise(cli.StatusFindings)
					}
					if a.JSON {
						return a.Line(result)
					}
					return diffText(a, result, o.Max)
				})
			})
		},
	}
	flags.AddLogDirs(cmd, &first.LogDirs)
	cmd.Flags().IntVar(&o.Max, "max", 100, "maximum differences printed per kind (-1: all)")
	return cmd
}

// preferOwnTiered drops --tiered for a store that has no tiered storage, or has it inside.
func preferOwnTiered(d *inspect.Dir) {
	named := d.TieredDir
	d.TieredDir = ""
	t, err := d.Tiered()
	if errors.Join(err, t.Close()) != nil {
		d.TieredDir = named
	}
}

// printDifference prints a finding. Severity info does not change the exit status.
func printDifference(a *cli.App, f inspect.Finding) {
	if f.Severity != inspect.Info {
		a.Found(f)
	}
	a.Show(f)
}

func diffText(a *cli.App, d *inspect.DiffResult, most int) error {
	if len(d.Different) > 0 {
		t := a.Table(cli.Left("DIFFERENT", 36), cli.Right("COUNT", 10), cli.Right("FIRST", 10), cli.Right("END", 10), cli.Left("FINGERPRINT", 16))
		for pair := range firstRows(a, d.Different, most) {
			for i, f := range pair {
				name := f.Queue
				if i == 1 {
					name = "  in the second"
				}
				if err := t.Row(nil, name, f.Count, f.First, f.End, fmt.Sprintf("%016x", f.Sum)); err != nil {
					return err
				}
			}
		}
	}
	verdict := "the same content"
	if d.Findings > 0 || len(d.Different) > 0 {
		verdict = fmt.Sprintf("%d differences", d.Findings)
	}
	for _, f := range d.Files {
		what := describeFileDiff(f)
		fmt.Fprintf(a.Out, "%s: %s\n", cli.Printable(f.File), what)
	}
	fmt.Fprintf(a.Out, "%s: %d queues and structures equal, %d different; compared: %s\n", verdict, d.Equal, len(d.Different), strings.Join(d.Compared, ", "))
	return nil
}

// describeFileDiff describes how a file differs.
func describeFileDiff(f inspect.FileDiff) string {
	switch {
	case f.Only != "":
		return "only in the " + f.Only
	case f.Count == 0:
		return "the bytes differ"
	case f.Count == 1:
		return "1 value differs"
	}
	return fmt.Sprintf("%d values differ", f.Count)
}

// reportNotCompared warns of the unread parts of two stores. If messages are compared, those parts make the result incomplete.
func reportNotCompared(a *cli.App, names []string, dirs ...*inspect.Dir) {
	for i, d := range dirs {
		set := d.Archives()
		for _, p := range set.Unread {
			stores.WarnOfPart(a, p.File, names[i]+": "+p.Text)
			if p.Served && p.Holds("", nil) && !slices.ContainsFunc(dirs, stores.IsRebuilt) {
				a.Raise(cli.StatusFindings)
			}
		}
		set.Close()
	}
}
