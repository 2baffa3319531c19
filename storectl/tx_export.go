package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/owner"
	"github.com/rocketstore/rocketstore/message"
)

// txExported is the result of exporting one open transaction.
type txExported struct {
	PhysicalOffset int64  `json:"physicalOffset"` // in the source
	Group          string `json:"group"`
	Topic          string `json:"topic"`
	QueueID        int32  `json:"queueId"`
	MsgID          string `json:"msgId"`
	Result         string `json:"result"`
	HalfOffset     int64  `json:"halfOffset"`      // physical offset of the half message, or -1
	HalfQueue      int64  `json:"halfQueueOffset"` // queue offset of the half message, or -1
}

// The values of txExported.Result.
const (
	txWould   = "would be exported"
	txDone    = "exported"
	txThere   = "there already"
	txNoGroup = "left out: no producer group"
)

func (a *app) txExport() *cobra.Command {
	var w writing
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
			rows, err := a.moveTransactions(cmd.Context(), args[0], args[1], &w, dryRun)
			t := a.table(column{"OFFSET", -14}, column{"GROUP", 20}, column{"TOPIC", 20}, column{"QUEUE", -5}, column{"MSGID", 32},
				column{"HALF", -8}, column{"HALF OFFSET", -14}, column{"RESULT", 0})
			for _, r := range rows {
				if r.Result == txNoGroup {
					a.status = max(a.status, statusFindings)
				}
				if err := t.row(r, r.PhysicalOffset, r.Group, r.Topic, r.QueueID, r.MsgID, r.HalfQueue, r.HalfOffset, r.Result); err != nil {
					return err
				}
			}
			return err
		},
	}
	w.flags(cmd)
	cmd.Flags().BoolVar(&half, "half", false, "export as half messages (required)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "write nothing and list what would be exported")
	return cmd
}

// moveTransactions reads the open transactions of one store and puts them into another.
func (a *app) moveTransactions(ctx context.Context, from, to string, w *writing, dryRun bool) (rows []txExported, err error) {
	if err := w.must(from); err != nil {
		return nil, err
	}
	if d, _, err := rocketstore.Plan(ctx, from, &rocketstore.Options{LogDirs: w.opts.LogDirs}); err != nil {
		return nil, err
	} else if d.Refused != nil {
		a.missing(fmt.Errorf("records after the damage are skipped: %w", d.Refused))
	}
	source, err := rocketstore.OpenContext(ctx, from, &rocketstore.Options{ReadOnly: true, LogDirs: w.opts.LogDirs})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, source.Close(ctx)) }()
	if _, ok := source.StateTableInfo(); !ok {
		return nil, fmt.Errorf("%s is not a 3.1 store: it has no transaction state table", from)
	}
	open, err := openInLog(ctx, source)
	if err != nil {
		return nil, err
	}
	if !dryRun {
		if err := makeStoreDir(owner.OfStore(from), to); err != nil {
			return nil, err
		}
	}
	target, err := a.openTarget(ctx, to, w, dryRun)
	if err != nil {
		return nil, err
	}
	if target != nil {
		defer func() { err = errors.Join(err, target.Close(context.WithoutCancel(ctx))) }()
	}
	for _, offset := range open {
		row, err := moveTransaction(ctx, source, target, offset, dryRun)
		if err != nil {
			return rows, fmt.Errorf("transaction at %d: %w", offset, err)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// openInLog returns the physical offsets of the unresolved prepared messages, in log order.
func openInLog(ctx context.Context, s *rocketstore.Store) ([]int64, error) {
	open := make(map[int64]struct{})
	start, _ := s.Bounds()
	n := 0
	for r, err := range s.Records(start) {
		if err != nil {
			return nil, err
		}
		if n++; n%4096 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch r.SysFlag.Transaction() {
		case message.FlagPrepared:
			open[r.PhysicalOffset] = struct{}{}
		case message.FlagCommit, message.FlagRollback:
			delete(open, r.PreparedTransactionOffset)
		}
	}
	return slices.Sorted(maps.Keys(open)), nil
}

// openTarget opens the target store. A dry run opens it read-only, and returns nil if it does not exist.
func (a *app) openTarget(ctx context.Context, dir string, w *writing, dryRun bool) (*rocketstore.Store, error) {
	opts := w.opts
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
	s, err := a.open(ctx, dir, &opts)
	if err != nil {
		return nil, err
	}
	if err := refuseStateTable(dir, s); err != nil { // a new store with --dialect 3.1
		return nil, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
	}
	return s, nil
}

func refuseStateTable(dir string, s *rocketstore.Store) error {
	if _, ok := s.StateTableInfo(); ok {
		return fmt.Errorf("%s: its transactions are kept in a state table, not as half messages", dir)
	}
	return nil
}

// moveTransaction puts one transaction into the target, unless the target already has it.
func moveTransaction(ctx context.Context, source, target *rocketstore.Store, offset int64, dryRun bool) (txExported, error) {
	m, err := source.MessageAt(offset)
	if err != nil {
		return txExported{}, err
	}
	group, _ := m.Properties.Get(message.PropertyProducerGroup)
	row := txExported{offset, group, m.Topic, m.QueueID, message.OffsetID(m.StoreHost, offset), txWould, -1, -1}
	if group == "" {
		row.Result = txNoGroup
		return row, nil
	}
	unique, ok := m.Properties.Get(message.PropertyUniqueKey)
	if !ok {
		unique = row.MsgID
	}
	for _, p := range [][2]string{{message.PropertyUniqueKey, unique}, {message.PropertyTransactionPrepared, "true"}} {
		if m.Properties, err = m.Properties.Set(p[0], p[1]); err != nil {
			return row, err
		}
	}
	if target != nil {
		for r, err := range target.Query(ctx, rocketstore.QueryRequest{Topic: rocketstore.HalfTopicName, Key: unique}) {
			if err != nil {
				return row, err
			}
			if string(message.Lookup(r.Properties, message.PropertyProducerGroup)) == group {
				row.Result, row.HalfOffset, row.HalfQueue = txThere, r.PhysicalOffset, r.QueueOffset
				return row, nil
			}
		}
	}
	if dryRun {
		return row, nil
	}
	res, err := target.Put(ctx, m)
	if err == nil {
		row.Result, row.HalfOffset, row.HalfQueue = txDone, res.PhysicalOffset, res.QueueOffset
	}
	return row, err
}
