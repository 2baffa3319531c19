package look

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/jobdir"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func checkVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var o inspect.CheckOptions
	var all bool
	var cursor string
	cmd := &cobra.Command{
		Use:   "check DIR",
		Short: "Check a store against its commit log and report what is wrong",
		Long: `Check a store against its commit log in one pass: consume queues, batch queues, extensions, index,
checkpoint, config files and transactions. It also reads compaction logs and tiered storage. The check
changes nothing and continues after damage. It can run beside a broker.

Each finding names a file, an offset, and the expected and actual content. The summary explains each
kind of finding and what to do. Normal traces of a killed or running broker have severity "info" and
are listed only with --all. Warnings and errors make the exit status 1.

With --cursor FILE, an interrupted check resumes after the last completed segment. Earlier findings
are counted but not printed again. FILE is removed when the check completes. A store with 3.1
transactions or batch queues is always checked from the start.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.Read(a, &r, args[0], func(d *inspect.Dir) error {
				stats := &inspect.CheckStats{}
				o.Stats = stats
				bar := a.Progress()
				o.Progress = bar.Update
				place := &checkCursor{file: jobdir.Cursor(cursor)}
				if err := place.open(&o); err != nil {
					return err
				}
				began := time.Now()
				kinds := &inspect.Summary{}
				for f, err := range d.Check(cmd.Context(), o) {
					bar.Clear()
					switch {
					case err != nil && cmd.Context().Err() != nil:
						continue // place.close reports the cancellation
					case err != nil:
						a.Trouble(err)
						continue
					}
					if err := countFinding(a, f, all, kinds); err != nil {
						return err
					}
				}
				bar.Clear()
				if err := place.close(cmd.Context()); err != nil {
					return err
				}
				stores.PrintReadTime(a, d, began)
				return printSummary(a, stats, kinds.Problems(d.Store), began)
			})
		},
	}
	r.AddTo(cmd)
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "also print findings of severity info")
	f.IntVar(&o.Max, "max", 100, "maximum findings printed per kind and file (-1: all)")
	f.StringVar(&cursor, "cursor", "", "file that records progress, so that an interrupted check can resume")
	f.StringVar(&o.DelayLevels, "delay-levels", "", "the broker's messageDelayLevel, used to compute delivery times")
	return cmd
}

// countFinding prints and counts a finding.
func countFinding(a *cli.App, f inspect.Finding, all bool, kinds *inspect.Summary) error {
	kinds.Add(f)
	if f.Severity != inspect.Info {
		a.Found(f)
	} else if !all {
		return nil
	}
	if a.JSON {
		return a.Line(struct {
			Finding inspect.Finding `json:"finding"`
		}{f})
	}
	fmt.Fprintln(a.Out, cli.Printable(f.String()))
	if f.Expected != "" || f.Found != "" {
		fmt.Fprintln(a.Out, "    expected", cli.Printable(cmp.Or(f.Expected, "-")+", found "+cmp.Or(f.Found, "-")))
	}
	return nil
}

// maxKinds keeps findings of severity info from pushing the summary off the screen.
const maxKinds = 8

// printSummary prints what was checked, and each kind of finding with its advice.
func printSummary(a *cli.App, s *inspect.CheckStats, list []inspect.Problem, at time.Time) error {
	if a.JSON {
		return a.Line(struct {
			Summary *inspect.CheckStats `json:"summary"`
			Kinds   []inspect.Problem   `json:"kinds"`
			At      int64               `json:"at"` // when the check began, ms
		}{s, list, at.UnixMilli()})
	}
	say := func(what, format string, args ...any) {
		fmt.Fprintf(a.Out, "%-13s %s\n", what, cli.Printable(fmt.Sprintf(format, args...)))
	}
	stopped := "stopped cleanly"
	if !s.Clean {
		stopped = "not stopped cleanly, or running"
	}
	say("store", "line %s, %s", s.Line, stopped)
	damaged := fmt.Sprintf("%d damaged", s.Damaged)
	if s.PassedOver > 0 {
		damaged = fmt.Sprintf("damaged ranges skipped: %d", s.PassedOver)
		if s.Damaged > 0 {
			damaged = fmt.Sprintf("%d damaged, %s", s.Damaged, damaged)
		}
	}
	say("commit log", "%d to %d, %d records (%s)", s.LogStart, s.LogEnd, s.Records, damaged)
	say("queues", "%d queues, %d units, %d extension units", s.Queues, s.Units, s.ExtUnits)
	say("index", "%d files, %d entries", s.IndexFiles, s.Entries)
	if s.StateRecords+s.RedoUnits > 0 {
		say("transactions", "%d state records, %d redo units", s.StateRecords, s.RedoUnits)
	}
	if s.Compacted > 0 {
		say("compaction", "%d records", s.Compacted)
	}
	if s.Tiered > 0 {
		say("tiered", "%d records", s.Tiered)
	}
	for i, k := range list {
		if i >= maxKinds && k.Severity == inspect.Info {
			say("", "and %d more kinds", len(list)-i)
			break
		}
		say(string(k.Severity), "%s (%d): %s", k.Kind, k.Count, k.Means)
		if k.Severity != inspect.Info {
			say("", "  to do: %s", k.Todo)
		}
	}
	n := s.Findings
	say("verdict", "%s: %s, %s, %s", verdict(a, s, list),
		words.Count(n[inspect.Error], "error"), words.Count(n[inspect.Warning], "warning"), words.Count(n[inspect.Info], "info"))
	return nil
}

// verdict sums up a check. A part that is not read is no fault, but the store cannot be called healthy either.
func verdict(a *cli.App, s *inspect.CheckStats, kinds []inspect.Problem) string {
	faults, unread := s.Findings[inspect.Warning]+s.Findings[inspect.Error], int64(0)
	for _, k := range kinds {
		if k.Kind == inspect.NotRead && k.Severity == inspect.Warning {
			unread += k.Count
		}
	}
	switch {
	case faults > unread && a.Status() == cli.StatusTrouble:
		return "not healthy, and some files could not be read"
	case faults > unread:
		return "not healthy"
	case a.Status() == cli.StatusTrouble:
		return "unknown, because some files could not be read"
	case unread > 0:
		return "unknown, because a part of the store is not read"
	}
	return "healthy"
}
