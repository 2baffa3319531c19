package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
)

func (a *app) diff() *cobra.Command {
	var first, second reading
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
			return a.readDerived(&first, args[0], func(d1 *inspect.Dir) error {
				return a.readDerived(&second, args[1], func(d2 *inspect.Dir) error {
					preferOwnTiered(d1)
					preferOwnTiered(d2)
					a.reportNotCompared(args, d1, d2)
					result, err := inspect.Diff(cmd.Context(), d1, d2, o, a.printDifference)
					if err != nil {
						return err
					}
					if result.Findings > 0 || len(result.Different) > 0 {
						a.status = max(a.status, statusFindings)
					}
					if a.json {
						return a.line(result)
					}
					return a.diffText(result, o.Max)
				})
			})
		},
	}
	logDirsFlag(cmd, &first.logDirs)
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
func (a *app) printDifference(f inspect.Finding) {
	if f.Severity != inspect.Info {
		a.found(f)
	}
	a.show(f)
}

func (a *app) diffText(d *inspect.DiffResult, most int) error {
	if len(d.Different) > 0 {
		t := a.table(column{"DIFFERENT", 36}, column{"COUNT", -10}, column{"FIRST", -10}, column{"END", -10}, column{"FINGERPRINT", 16})
		for n, pair := range d.Different {
			if n == most && most > 0 {
				fmt.Fprintf(a.out, "and %d more\n", len(d.Different)-n)
				break
			}
			for i, f := range pair {
				name := f.Queue
				if i == 1 {
					name = "  in the second"
				}
				if err := t.row(nil, name, f.Count, f.First, f.End, fmt.Sprintf("%016x", f.Sum)); err != nil {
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
		fmt.Fprintf(a.out, "%s: %s\n", printable(f.File), what)
	}
	fmt.Fprintf(a.out, "%s: %d queues and structures equal, %d different; compared: %s\n", verdict, d.Equal, len(d.Different), strings.Join(d.Compared, ", "))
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
