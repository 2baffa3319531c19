package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/repair"
)

func (a *app) repair() *cobra.Command {
	var undo, finish, list, dry, force bool
	var logDirs []string
	kinds := []string{"cut", "skip", "drop", "restore", "compaction"}
	cmd := &cobra.Command{
		Use:   "repair DIR cut [OFFSET] | skip | drop | restore | compaction | --undo | --finish | --list",
		Short: "Repair a store, with a journal for undoing the repair",
		Long: `Repair a store that no broker or other writer has open.

  skip          skip damage in the middle of the log, so that later records can be read
  cut [OFFSET]  end the log at the first damage, or at the record boundary OFFSET, and drop what points past it
  drop          drop queue and redo units that point past the end of the log, and timer units without their record
  restore       replace damaged or missing files under config with their .bak
  compaction    write faulty compaction logs again, with the help of the commit log, and drop what stays damaged

Everything that a repair removes or overwrites is first saved in a journal, lost+found/repair.<number>.
--undo restores it, --finish completes an interrupted repair, and --dry-run only prints the steps.
The output ends with the messages that are lost, by topic, queue and queue offset. It also lists the trims,
deletions of topics and values that the repair takes back.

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
			case modes != 1:
				return errors.New("want one of cut, skip, drop, restore, compaction, --undo, --finish, --list")
			case len(args) > 1 && !slices.Contains(kinds, args[1]):
				return fmt.Errorf("%q: want %s", args[1], strings.Join(kinds, ", "))
			case force && !undo:
				return errors.New("--force goes with --undo")
			case dry && len(args) < 2:
				return errors.New("--dry-run goes with cut, skip, drop, restore and compaction")
			case len(args) == 3 && args[1] != "cut":
				return fmt.Errorf("%s takes no offset", args[1])
			}
			return a.repairing(cmd.Context(), args[0], logDirs, dry || list, func(r *repair.Repair) (*repair.Journal, error) {
				switch {
				case undo:
					r.Force = force
					return r.Undo()
				case finish:
					return r.Finish()
				case list:
					return nil, a.journals(r)
				}
				return repairOf(cmd.Context(), r, args[1:])
			})
		},
	}
	logDirsFlag(cmd, &logDirs)
	f := cmd.Flags()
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

func (a *app) swap() *cobra.Command {
	var from string
	var dry bool
	var logDirs []string
	cmd := &cobra.Command{
		Use:   "swap DIR --from NEW",
		Short: "Replace files of a store with rebuilt ones, with a journal for undoing it",
		Long: `Replace files of DIR with those that rebuild wrote to NEW. NEW is only read, and DIR must not be in use.
The old files move to a journal, lost+found/repair.<number>; "storectl repair DIR --undo" restores them.
A rebuild of one topic, queue or log range replaces only that part. An interrupted rebuild is refused.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if same, err := sameFolder(args[0], from); err != nil {
				return err
			} else if same {
				return fmt.Errorf("--from %s is DIR itself; want the directory that rebuild --to made", from)
			}
			made, err := mappedfile.OpenDir(from, &mappedfile.DirOptions{ReadOnly: true})
			if err != nil {
				return err
			}
			return a.repairing(cmd.Context(), args[0], logDirs, dry, func(r *repair.Repair) (*repair.Journal, error) {
				return r.Swap(cmd.Context(), made)
			})
		},
	}
	logDirsFlag(cmd, &logDirs)
	cmd.Flags().StringVar(&from, "from", "", "directory that rebuild made")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "print the steps and change nothing")
	_ = cmd.MarkFlagRequired("from")
	return cmd
}

// sameFolder reports whether two paths name the same folder.
func sameFolder(one, other string) (bool, error) {
	a, err := os.Stat(one)
	if err != nil {
		return false, err
	}
	b, err := os.Stat(other)
	if err != nil {
		return false, err
	}
	return os.SameFile(a, b), nil
}

// repairing opens an unused store, runs f and prints the journal that f returns.
func (a *app) repairing(ctx context.Context, dir string, logDirs []string, dry bool, f func(*repair.Repair) (*repair.Journal, error)) (err error) {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	o := &rocketstore.Options{LogDirs: logDirs}
	checkStore := a.unused
	if dry {
		checkStore = a.noOtherWriter
	}
	if err := checkStore(dir, o); err != nil {
		return err
	}
	fsys, err := rocketstore.OpenDir(dir, o)
	if err != nil {
		return err
	}
	open := repair.Open
	if dry {
		open = repair.OpenDry
	}
	r, err := open(fsys)
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	j, err := f(r)
	if errors.Is(err, repair.ErrNothing) {
		fmt.Fprintln(a.errOut, "storectl:", a.errorText(err))
		return nil
	}
	if errors.Is(err, repair.ErrNoBackup) { // the other files are restored
		a.missing(err)
		err = nil
	}
	if err != nil && j != nil {
		return remedy.Errorf("%w; the store is partly changed: remove the cause, then run %v", err, remedy.FinishOrUndo())
	}
	if err != nil || j == nil {
		return withRepairAdvice(err)
	}
	j.Next = a.afterRepair(ctx, dir, o, j)
	return a.journal(j, dry)
}

// journal prints what a repair did.
func (a *app) journal(j *repair.Journal, dry bool) error {
	if a.json {
		return a.line(j)
	}
	t := a.table(column{"STEP", -4}, column{"DOES", -7}, column{"FILE", 60}, column{"OFFSET", -12}, column{"BYTES", -10}, column{"WHY", 0})
	for i, s := range j.Steps {
		if i == maxSteps {
			fmt.Fprintf(a.out, "and %d more steps\n", len(j.Steps)-maxSteps)
			break
		}
		if err := t.row(s, i, s.Op, s.File, s.Offset, s.Length, s.Why); err != nil {
			return err
		}
	}
	if dry {
		fmt.Fprintln(a.out, "nothing was changed")
		a.printGivenUp("would lose", j)
		return nil
	}
	fmt.Fprintf(a.out, "%s: %s, journal in %s\n", j.Kind, j.State, j.Dir())
	if j.State == repair.Done {
		fmt.Fprintln(a.out, "to do:", j.Next)
		a.printGivenUp("lost", j)
	}
	return nil
}

// printGivenUp lists the messages that a repair loses.
func (a *app) printGivenUp(label string, j *repair.Journal) {
	for _, l := range j.Lost {
		a.printLost(label, []lostRow{{l.Topic, l.QueueID, l.From, l.To, l.NextReadable}})
	}
	for _, at := range j.LostPrepared {
		a.recoveryLine(label, "the prepared message at %d, whose transaction was open", at)
	}
	for _, text := range j.TakenBack {
		a.recoveryLine("takes back", "%s", text)
	}
}

// maxSteps is how many steps are printed; the journal has them all.
const maxSteps = 40

// journals lists the repairs of a store.
func (a *app) journals(r *repair.Repair) error {
	all, err := r.Journals()
	if err != nil {
		return err
	}
	t := a.table(column{"NUMBER", -6}, column{"KIND", 8}, column{"STATE", 8}, column{"STEPS", -6}, column{"JOURNAL", 0})
	for _, j := range all {
		if err := t.row(j, j.Number, j.Kind, j.State, len(j.Steps), j.Dir()); err != nil {
			return err
		}
	}
	return nil
}

// partFlags adds the flags that bound a rebuild.
func partFlags(cmd *cobra.Command, p *inspect.RebuiltPart) *int32 {
	f := cmd.Flags()
	f.Int64Var(&p.From, "from", 0, "rebuild only the queue units of records from this physical offset on")
	f.Int64Var(&p.To, "until", 0, "rebuild only the queue units of records before this physical offset (0: to the end)")
	f.StringVar(&p.Topic, "topic", "", "rebuild only the queues of this topic")
	return f.Int32("queue", -1, "with --topic: this queue only")
}
