package fix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func rebuildVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var to string
	var o rebuild.Options
	kinds := []string{"queues", "index", "states", "redo", "checkpoint", "all", "timers"}
	var queue *int32
	cmd := &cobra.Command{
		Use:   "rebuild DIR --to NEW [queues|index|states|redo|timers|checkpoint|all]",
		Short: "Rebuild queues, index and transaction files from the commit log into another directory",
		Long: `Rebuild consume queues and index from the commit log of DIR into the new or empty directory NEW. DIR is
only read. Queues can be limited to a topic, a queue or a range of the log.

For a 3.1 store, "all" includes the state table and the redo log, and transactions keep their numbers.
"timers" is part of "all". It makes timerwheel, timerlog and config/timercheck if the store has timers.
"checkpoint" is not part of "all"; it declares everything up to the last record durable.

The same command resumes an interrupted rebuild. It refuses if the records already read have changed.

Compare the result with "storectl diff DIR NEW" and install it with "storectl swap DIR --from NEW".`,
		Args:      cobra.RangeArgs(1, 2),
		ValidArgs: kinds,
		RunE: func(cmd *cobra.Command, args []string) error {
			what := "all"
			if len(args) == 2 {
				what = args[1]
			}
			if !slices.Contains(kinds, what) {
				return fmt.Errorf("%q: want %s", what, strings.Join(kinds, ", "))
			}
			to, err := r.Target(args[0], to)
			if err != nil {
				return err
			}
			o.Sizes = r.Sizes
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				all := what == "all"
				withTransactions := all && d.HasStateTable()
				o.Derived = rebuild.Derived{
					Queues: all || what == "queues", Index: all || what == "index",
					States: withTransactions || what == "states", Redo: withTransactions || what == "redo",
					Timers: all || what == "timers", Checkpoint: what == "checkpoint",
				}
				if *queue >= 0 {
					o.Queue = queue
				}
				return rebuildInto(cmd.Context(), a, d, to, volume.OwnerOfStore(args[0]), o)
			})
		},
	}
	r.AddTo(cmd)
	cmd.Flags().StringVar(&to, "to", "", "new or empty directory for the rebuilt files")
	cmd.Flags().StringVar(&o.Dialect, "dialect", "", "3.1, 4.9 or 5.3 (default: as the directory shows)")
	cmd.Flags().StringVar(&o.DelayLevels, "delay-levels", "", "messageDelayLevel of the broker (default: as the store's note or the waiting messages show)")
	queue = partFlags(cmd, &o.RebuiltPart)
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

// rebuildInto runs or resumes a rebuild, and prints its totals.
func rebuildInto(ctx context.Context, a *cli.App, d *read.Dir, to string, account volume.Owner, o rebuild.Options) error {
	if err := account.MkdirAll(to, 0o700); err != nil { // the store may be private too
		return err
	}
	fsys, err := mappedfile.OpenDir(to, nil)
	if err != nil {
		return err
	}
	defer func() { _ = fsys.(io.Closer).Close() }() // Rebuild syncs what it writes
	made, err := rebuild.Run(ctx, d, fsys, o, a.Finding)
	if err == nil {
		err = giveEntries(account, to)
	}
	if errors.Is(err, context.Canceled) {
		err = workdir.Resumable(err, to)
	}
	if err != nil {
		return fmt.Errorf("rebuild into %s: %w", to, err)
	}
	a.RemarkCount(made.ResumedAt, "resumed an interrupted rebuild at offset %d")
	a.RemarkCount(made.Timers, "timers that wait in the rebuilt files: %d")
	if o.Topic != "" && made.Queues == 0 {
		a.Remark("no queue was rebuilt, because no record matches; check --topic and --queue")
	}
	return a.Table(cli.Right("RECORDS", 10), cli.Right("QUEUES", 8), cli.Right("UNITS", 10), cli.Right("INDEX FILES", 11), cli.Right("KEYS", 10),
		cli.Right("STATES", 8), cli.Right("REDO UNITS", 10)).
		Row(made, made.Records, made.Queues, made.Units, made.IndexFiles, made.Keys, made.States, made.RedoUnits)
}

// giveEntries gives the content of a folder to an account. The folder itself may be somebody else's.
func giveEntries(account volume.Owner, dir string) error {
	entries, err := volume.List(os.ReadDir, dir)
	for _, e := range entries {
		err = errors.Join(err, account.GiveTree(dir, e.Name()))
	}
	return err
}

// partFlags adds the flags that bound a rebuild.
func partFlags(cmd *cobra.Command, p *rebuild.RebuiltPart) *int32 {
	f := cmd.Flags()
	f.Int64Var(&p.From, "from", 0, "rebuild only the queue units of records from this physical offset on")
	f.Int64Var(&p.To, "until", 0, "rebuild only the queue units of records before this physical offset (0: to the end)")
	f.StringVarP(&p.Topic, "topic", "t", "", "rebuild only the queues of this topic")
	return f.Int32("queue", -1, "with --topic: this queue only")
}
