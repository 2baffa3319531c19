package look

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func txExportVerb(a *cli.App) *cobra.Command {
	var w stores.Writing
	var half, dryRun bool
	cmd := &cobra.Command{
		Use:   "export --half DIR OUT [--dry-run]",
		Short: "Copy the open transactions of a 3.1 store into a newer store",
		Long: `Copy the open transactions of the 3.1 store DIR into OUT as half messages. OUT is a store of 4.3 or
later, and is created if needed. A transaction is open if no later record commits it or rolls it
back. DIR is not changed. Do not serve both stores afterwards, or producers are asked twice.

A message without UNIQ_KEY gets its old message id as one, so a second run adds no duplicates. A
message without a producer group would block RocketMQ's transaction checks. It is skipped, and the
exit status is 1.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !half {
				return errors.New("missing --half: transactions can only be exported as half messages")
			}
			rows, err := moveTransactions(cmd.Context(), a, args[0], args[1], &w, dryRun)
			t := a.Table(cli.Right("OFFSET", 14), cli.Left("GROUP", 20), cli.Left("TOPIC", 20), cli.Right("QUEUE", 5), cli.Left("MSGID", 32),
				cli.Right("HALF", 8), cli.Right("HALF OFFSET", 14), cli.Left("RESULT", 0))
			for _, r := range rows {
				if r.Result == transfer.TxNoGroup {
					a.Raise(cli.StatusFindings)
				}
				t.Add(r, r.PhysicalOffset, r.Group, r.Topic, r.QueueID, r.MsgID, r.HalfQueue, r.HalfOffset, r.Result)
			}
			return err
		},
	}
	w.AddTo(cmd)
	cmd.Flags().BoolVar(&half, "half", false, "export as half messages (required)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "write nothing and list what would be exported")
	return cmd
}

// moveTransactions reads the open transactions of one store and puts them into another.
func moveTransactions(ctx context.Context, a *cli.App, from, to string, w *stores.Writing, dryRun bool) (rows []transfer.CopiedTransaction, err error) {
	if d, _, err := rocketstore.Plan(ctx, from, &rocketstore.Options{LogDirs: w.Options.LogDirs}); err != nil {
		return nil, err
	} else if d.Refused != nil {
		a.Missing(fmt.Errorf("records after the damage are skipped: %w", d.Refused))
	}
	source, err := rocketstore.OpenContext(ctx, from, &rocketstore.Options{ReadOnly: true, LogDirs: w.Options.LogDirs})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, source.Close(ctx)) }()
	if _, ok := (*assembly.Store)(source).StateTableInfo(); !ok {
		return nil, fmt.Errorf("%s is not a 3.1 store: it has no transaction state table", from)
	}
	open, err := transfer.OpenTransactions(ctx, source)
	if err != nil {
		return nil, err
	}
	if !dryRun {
		if err := resume.MakeStoreDir(volume.OwnerOfStore(from), to); err != nil {
			return nil, err
		}
	}
	target, err := openTarget(ctx, a, to, w, dryRun)
	if err != nil {
		return nil, err
	}
	if target != nil {
		defer func() { err = errors.Join(err, target.Close(context.WithoutCancel(ctx))) }()
	}
	return transfer.CopyTransactions(ctx, source, target, open, dryRun)
}

// openTarget opens the target store. A dry run opens it read-only, and returns nil if it does not exist.
func openTarget(ctx context.Context, a *cli.App, dir string, w *stores.Writing, dryRun bool) (*rocketstore.Store, error) {
	opts := w.Options
	opts.ReadOnly, opts.HoldDelayed, opts.LogDirs = dryRun, true, nil // --commitlog refers to the source
	if _, err := os.Stat(dir); dryRun && errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	// Check read-only first. Opening for writing would run recovery on a store that may be the source.
	if look, err := rocketstore.OpenContext(ctx, dir, &rocketstore.Options{ReadOnly: true}); err == nil {
		if err := errors.Join(refuseStateTable(dir, look), look.Close(ctx)); err != nil {
			return nil, err
		}
	}
	s, err := stores.Open(ctx, a, dir, &opts)
	if err != nil {
		return nil, err
	}
	if err := refuseStateTable(dir, s); err != nil { // a new store with --dialect 3.1
		return nil, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
	}
	return s, nil
}

func refuseStateTable(dir string, s *rocketstore.Store) error {
	if _, ok := (*assembly.Store)(s).StateTableInfo(); ok {
		return fmt.Errorf("%s: its transactions are kept in a state table, not as half messages", dir)
	}
	return nil
}
