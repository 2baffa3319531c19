package look

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/diff"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const diffHelp = `Compare two stores, such as a master and its slave, or a store and its copy, import or rebuilt files.

diff prints one line for each message that differs, with its topic, keys and id:

  only in first          the second store lacks it
  only in first, older   it was stored before the second log begins, whose segments may have expired
  only in first, newer   it was stored after the second log ends, as if that were a slave that lags
  changed                the second store has it with another body, flag or property
  moved                  the second store has it in another queue, or at another queue offset

Physical offsets, store times and store hosts are ignored, so an imported store equals its source.
Messages in compaction logs and tiered storage count too. --tiered applies to each store that needs
it. Trimmed messages and those of deleted topics are not listed.

diff also compares queue units, index entries, and the state table and redo log of 3.1. In a replica
or in rebuilt files, their physical offsets must match. --details lists those that differ, as findings
with a file and an offset. --json implies it, and so do rebuilt files, which have no messages.
Config files and the checkpoint are compared value by value. Consumer progress, the checkpoint, and
files that only one store has are shown but do not count as differences.

With the filters of cat, diff compares only the chosen messages. --export first also compares only
messages. It writes those that are only in the first store, or changed, for "storectl import".

The exit status is 1 if there is a difference.`

// defaultOfZeroMax is what --max 0 stands for.
const defaultOfZeroMax = 1000

// comparing is one run of diff.
type comparing struct {
	app     *cli.App
	choice  flags.Choice
	max     int
	export  string // "first", "second" or ""
	details bool
	dirs    [2]*read.Dir
}

// diffLine is the result of diff in JSON.
type diffLine struct {
	*diff.Result
	Messages *messagesDiff `json:"messages,omitempty"` // nil if the fingerprints show no difference, or a store has no log
}

func diffVerb(a *cli.App) *cobra.Command {
	var first, second stores.Reading
	c := &comparing{app: a}
	cmd := &cobra.Command{
		Use:   "diff DIR1 DIR2",
		Short: "Compare the messages and files of two stores",
		Long:  diffHelp,
		Args:  cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.prepare(cmd); err != nil {
				return err
			}
			second.LogDirs = input.UseMovedLog(a, args[1]) // --commitlog refers to the first
			return stores.ReadDerived(a, &first, args[0], func(d1 *read.Dir) error {
				return stores.ReadDerived(a, &second, args[1], func(d2 *read.Dir) error {
					c.dirs = [2]*read.Dir{d1, d2}
					preferOwnTiered(d1)
					preferOwnTiered(d2)
					reportNotCompared(a, args, d1, d2)
					if c.comparesOnlyMessages() {
						return c.runOnMessages(cmd.Context(), args)
					}
					return c.runOnAll(cmd.Context())
				})
			})
		},
	}
	flags.AddLogDirs(cmd, &first.LogDirs)
	stores.AddUnpackLimit(cmd)
	c.choice.AddTo(cmd)
	f := cmd.Flags()
	f.IntVar(&c.max, "max", 100, "maximum differences printed per kind (-1: all)")
	f.StringVar(&c.export, "export", "", "write the messages that only this `store` has, for import: first or second")
	f.BoolVar(&c.details, "details", false, "also list the records, queue units and index entries that differ, with their files")
	return cmd
}

func (c *comparing) prepare(cmd *cobra.Command) error {
	switch {
	case cmd.Flags().Changed("export") && !slices.Contains(sideNames(), c.export):
		return errors.New("--export must be first or second; the messages go to standard output")
	case c.details && c.comparesOnlyMessages():
		return errors.New("--details describes whole stores, so it cannot be used with a filter or --export: leave one of them out")
	}
	return c.choice.Compile(c.app)
}

func (c *comparing) comparesOnlyMessages() bool { return c.export != "" || c.choice.Given() != nil }

// runOnMessages compares the chosen messages, and nothing else.
func (c *comparing) runOnMessages(ctx context.Context, paths []string) error {
	a, began := c.app, time.Now()
	if i := slices.IndexFunc(c.dirs[:], stores.IsRebuilt); i >= 0 {
		return fmt.Errorf("%s has no commit log, and so no messages: leave out the filters and --export to compare its files", paths[i])
	}
	m, err := c.compareMessages(ctx, true)
	if err != nil {
		return err
	}
	c.explainChoice(ctx, m)
	if m.count() > 0 {
		a.Raise(cli.StatusFindings)
	}
	summary := append(c.describeGroups(m), m.verdict())
	switch {
	case c.export != "":
		a.Remarks(summary)
	case a.JSON:
		return a.Line(diffLine{&diff.Result{
			At: began.UnixMilli(), Compared: []string{"messages"}, Findings: m.count(), Different: [][2]diff.Fingerprint{}, Files: []diff.File{},
		}, m})
	default:
		fmt.Fprintln(a.Out, strings.Join(summary, "\n"))
	}
	return nil
}

// runOnAll compares the fingerprints of all structures. It compares single messages only if a fingerprint differs.
func (c *comparing) runOnAll(ctx context.Context) (err error) {
	a, line := c.app, diffLine{}
	c.details = c.details || a.JSON || slices.ContainsFunc(c.dirs[:], stores.IsRebuilt)
	o := diff.Options{Max: cmp.Or(c.max, defaultOfZeroMax), FingerprintsOnly: !c.details}
	if line.Result, err = diff.Run(ctx, c.dirs[0], c.dirs[1], o, func(f finding.Finding) { printDifference(a, f) }); err != nil {
		return err
	}
	if line.differs() {
		a.Raise(cli.StatusFindings)
	}
	if len(line.Different) > 0 && slices.Contains(line.Compared, "messages") {
		if line.Messages, err = c.compareMessages(ctx, false); err != nil {
			return err
		}
	}
	if a.JSON {
		return a.Line(line)
	}
	c.printText(line)
	return nil
}

func (l diffLine) differs() bool { return l.Findings > 0 || len(l.Different) > 0 }

// preferOwnTiered drops --tiered for a store that has no tiered storage, or has it inside.
func preferOwnTiered(d *read.Dir) {
	named := d.TieredDir
	d.TieredDir = ""
	t, err := d.Tiered()
	if errors.Join(err, t.Close()) != nil {
		d.TieredDir = named
	}
}

// printDifference prints a finding. Severity info does not change the exit status.
func printDifference(a *cli.App, f finding.Finding) {
	if f.Severity != finding.Info {
		a.Found(f)
	}
	a.Show(f)
}

// printText prints what follows the lines of the messages.
func (c *comparing) printText(l diffLine) {
	a := c.app
	if c.details {
		printFingerprints(a, l.Different, c.max)
	}
	for _, f := range l.Files {
		fmt.Fprintf(a.Out, "%s: %s\n", cli.Printable(f.File), describeFileDiff(f))
	}
	if m := l.Messages; m != nil {
		fmt.Fprintln(a.Out, strings.Join(append(c.describeGroups(m), m.verdict()), "\n"))
	}
	verdict, hint := "the same content", ""
	if !c.details && len(l.Different) > 0 {
		verdict, hint = "not the same content", " (--details lists them)"
	} else if l.differs() {
		verdict = fmt.Sprintf("%d differences", l.Findings)
	}
	fmt.Fprintf(a.Out, "%s: %d queues and structures equal, %d different%s; compared: %s\n",
		verdict, l.Equal, len(l.Different), hint, strings.Join(l.Compared, ", "))
}

func printFingerprints(a *cli.App, different [][2]diff.Fingerprint, most int) {
	t := a.Table(cli.Left("DIFFERENT", 36), cli.Right("COUNT", 10), cli.Right("FIRST", 10), cli.Right("END", 10), cli.Left("FINGERPRINT", 16))
	for pair := range firstRows(a, different, most) {
		for i, f := range pair {
			name := f.Queue
			if i == 1 {
				name = "  in the second"
			}
			t.Add(nil, name, f.Count, f.First, f.End, fmt.Sprintf("%016x", f.Sum))
		}
	}
}

// describeFileDiff describes how a file differs.
func describeFileDiff(f diff.File) string {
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
func reportNotCompared(a *cli.App, names []string, dirs ...*read.Dir) {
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
