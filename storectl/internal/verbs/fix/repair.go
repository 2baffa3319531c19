package fix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func repairVerb(a *cli.App) *cobra.Command {
	var undo, finish, list, dry, force, acceptLoss bool
	var w stores.Writing
	kinds := []string{"cut", "skip", "drop", "restore", "compaction"}
	cmd := &cobra.Command{
		Use:   "repair DIR [cut [OFFSET] | skip | drop | restore | compaction | --undo | --finish | --list]",
		Short: "Repair a store, with a journal for undoing the repair",
		Long: `Repair a store that no broker or other writer has open.

Without a kind, repair does all the steps that check finds, recovers the store, and checks it again. It changes
nothing if messages are lost, or may be, unless it has --accept-loss. A kind does only one step:

  skip          skip damage in the middle of the log, so that later records can be read
  cut [OFFSET]  end the log at the first damage, or at the record boundary OFFSET, and drop what points past it
  drop          drop queue and redo units that point past the end of the log, and timer units without their record
  restore       replace damaged or missing files under config with their .bak
  compaction    write faulty compaction logs again, with the help of the commit log, and drop what stays damaged

Everything that a repair removes or overwrites is first saved in a journal, lost+found/repair.<number>.
--undo restores it, --finish completes an interrupted repair, and --dry-run only prints the steps.
The output ends with the messages that are lost, by topic, queue and queue offset. It also lists the trims,
deletions of topics and values that the repair takes back. The exit status is 1 if messages are lost.
Without a kind, it is also 1 if the store is not healthy in the end.

Undo comes before recover: once the store was opened for writing, --undo needs --force, and queues, index
and transactions must then be rebuilt.`,
		Args:      cobra.RangeArgs(1, 3),
		ValidArgs: kinds,
		RunE: func(cmd *cobra.Command, args []string) error {
			modes := 0
			for _, on := range []bool{undo, finish, list, len(args) > 1} {
				if on {
					modes++
				}
			}
			switch {
			case modes > 1:
				return errors.New("want at most one of cut, skip, drop, restore, compaction, --undo, --finish, --list")
			case acceptLoss && modes > 0:
				return errors.New("--accept-loss goes with a repair without a kind")
			case len(args) > 1 && !slices.Contains(kinds, args[1]):
				return fmt.Errorf("%q: want %s", args[1], strings.Join(kinds, ", "))
			case force && !undo:
				return errors.New("--force goes with --undo")
			case dry && (undo || finish || list):
				return errors.New("--dry-run goes with a repair, not with --undo, --finish or --list")
			case len(args) == 3 && args[1] != "cut":
				return fmt.Errorf("%s takes no offset", args[1])
			}
			if modes == 0 {
				return wholeRepair{a, args[0], &w.Options, dry, acceptLoss}.run(cmd.Context())
			}
			return repairing(cmd.Context(), a, args[0], w.Options.LogDirs, dry || list, func(r *repair.Repair) (*repair.Journal, error) {
				switch {
				case undo:
					r.Force = force
					return r.Undo()
				case finish:
					return r.Finish()
				case list:
					return nil, printJournals(a, r)
				}
				return repairOf(cmd.Context(), r, args[1:])
			})
		},
	}
	w.AddTo(cmd)
	f := cmd.Flags()
	f.BoolVar(&acceptLoss, "accept-loss", false, "repair the store even if that gives up messages")
	f.BoolVar(&undo, "undo", false, "undo the last repair")
	f.BoolVar(&force, "force", false, "with --undo: even if the store was opened for writing after the repair")
	f.BoolVar(&finish, "finish", false, "complete an interrupted repair")
	f.BoolVar(&list, "list", false, "list the repairs of the directory")
	f.BoolVar(&dry, "dry-run", false, "print the steps and change nothing")
	return cmd
}

// repairOf runs the repair that args names. A cut may have an offset.
func repairOf(ctx context.Context, r *repair.Repair, args []string) (*repair.Journal, error) {
	switch args[0] {
	case "cut":
		at := int64(-1)
		if len(args) == 2 {
			var err error
			if at, err = strconv.ParseInt(args[1], 10, 64); err != nil || at < 0 {
				return nil, fmt.Errorf("%q is not a physical offset", args[1])
			}
		}
		return r.Cut(ctx, at)
	case "skip":
		return r.Skip(ctx)
	case "compaction":
		return r.Compaction(ctx)
	case "drop":
		return r.Drop(ctx)
	}
	return r.RestoreConfig(ctx)
}

// repairing runs f on an unused store and prints the journal that f returns.
func repairing(ctx context.Context, a *cli.App, dir string, logDirs []string, dry bool, f func(*repair.Repair) (*repair.Journal, error)) error {
	o := &rocketstore.Options{LogDirs: logDirs}
	return stores.Repair(a, dir, o, dry, func(r *repair.Repair) error {
		j, err := f(r)
		if errors.Is(err, repair.ErrNoBackup) { // the other files are restored
			a.Missing(err)
			err = nil
		}
		if err != nil && j != nil && !errors.Is(err, repair.ErrNothing) {
			return partlyChanged(err)
		}
		if err != nil || j == nil {
			return stores.WithRepairAdvice(err)
		}
		j.Next = afterRepair(ctx, a, dir, o, j)
		return printJournal(a, j, dry)
	})
}

// partlyChanged adds the way out to the error of a repair that has begun.
func partlyChanged(err error) error {
	return remedy.Errorf("%w; the store is partly changed: remove the cause, then run %v", err, remedy.FinishOrUndo())
}

// lossOf returns what a check has found destroyed before a repair, and what the repair gives up besides.
func lossOf(j *repair.Journal) (lost verdict.Lost) {
	if j.Checked != nil {
		lost = verdict.Count(j.Checked).WithNextOf(j.Lost)
	}
	if j.Checked == nil || j.Kind == "cut" {
		lost = lost.With(j.Lost, j.LostPrepared)
	}
	return lost
}

// printJournal prints what a repair did.
func printJournal(a *cli.App, j *repair.Journal, dry bool) error {
	lost := lossOf(j)
	isApplied := dry || j.State == repair.Done
	if lost.Any() && isApplied && j.Kind != "swap" {
		a.Raise(cli.StatusFindings)
	}
	if a.JSON {
		j.Lost, j.LostPrepared = lost.Ranges, lost.Prepared
		return a.Line(struct {
			*repair.Journal
			Messages int64 `json:"lostMessages"`
		}{j, lost.Messages})
	}
	t := a.Table(cli.Right("STEP", 4), cli.Right("DOES", 7), cli.Left("FILE", 60), cli.Right("OFFSET", 12), cli.Right("BYTES", 10), cli.Left("WHY", 0))
	for i, s := range j.Steps {
		if i == maxSteps {
			fmt.Fprintf(a.Out, "and %d more steps\n", len(j.Steps)-maxSteps)
			break
		}
		t.Add(s, i, s.Op, s.File, s.Offset, s.Length, s.Why)
	}
	if dry {
		fmt.Fprintln(a.Out, "nothing was changed")
		printGivenUp(a, "would lose", j, lost)
		return nil
	}
	fmt.Fprintf(a.Out, "%s: %s, journal in %s\n", j.Kind, j.State, j.Dir())
	if j.State == repair.Done {
		fmt.Fprintln(a.Out, "to do:", j.Next)
		printGivenUp(a, "lost", j, lost)
	}
	return nil
}

// printGivenUp lists the messages that a repair loses.
func printGivenUp(a *cli.App, label string, j *repair.Journal, lost verdict.Lost) {
	opening.PrintLost(a, label, lost, j.Kind == "cut")
	for _, text := range j.TakenBack {
		a.Labeled("takes back", "%s", text)
	}
	for _, text := range j.Gone {
		a.Labeled(label, "%s", text)
	}
}

// maxSteps is how many steps are printed; the journal has them all.
const maxSteps = 40

// printJournals lists the repairs of a store.
func printJournals(a *cli.App, r *repair.Repair) error {
	all, err := r.Journals()
	if err != nil {
		return err
	}
	t := a.Table(cli.Right("NUMBER", 6), cli.Left("KIND", 8), cli.Left("STATE", 8), cli.Right("STEPS", 6), cli.Left("JOURNAL", 0))
	for _, j := range all {
		t.Add(j, j.Number, j.Kind, j.State, len(j.Steps), j.Dir())
	}
	return nil
}

// afterRepair returns what to do after a repair. It recommends recover only if recover would accept the store.
func afterRepair(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options, j *repair.Journal) string {
	if j.State == repair.Done && (j.Kind == "cut" || j.Kind == "skip") {
		if err := stores.TryRecovery(ctx, dir, o); stores.IsRefusal(err) {
			return "another problem remains: " + opening.Refusal(a, err).Text
		}
	}
	return a.Store().Fill(j.Next)
}
