package find

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

var errGet = errors.New("choose one of: --key K; --id MSGID; --offset N; --topic T --queue Q --queue-offset N; --time T; or the filters of cat")

func getVerb(a *cli.App) *cobra.Command {
	var r stores.Asking
	var g finder
	var limit int64
	var body, format string
	cmd := &cobra.Command{
		Use:   "get DIR|URL --key K | --id MSGID | --offset N | --topic T --queue Q --queue-offset N | --time T",
		Short: "Find records by key, message id, offset or time",
		Long: `Find records by key, message id, physical offset or queue offset. With --time, print the first
record stored at or after that time. The filters of cat narrow the result. With only those, or with
a long list in --keys-from, get reads the whole log.

get uses the index and the queues, and verifies each match against the record. If they have no
match, it searches the last --scan bytes of the log and reports that range on standard error. MSGID
is the broker's id (store host and physical offset) or the client's id (UNIQ_KEY).

A message inside a batch of 5.x is printed by itself, with the offset and size of the batch.
Trimmed messages and those of deleted topics do not match. For a record of a transaction, standard
error shows what has become of it.

get also searches compaction logs and tiered storage, except for --offset and the broker's id, which
name a place in the commit log.

The exit status is 1 if no record matches, or none for one of several keys, ids or offsets.

` + stores.AskingHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := checkGet(cmd, &g)
			if err == nil {
				err = g.Compile(a)
			}
			if err != nil {
				return err
			}
			return stores.Ask(a, &r, args[0], func(d *read.Dir) error {
				input.ReportIncomplete(a, d, 0)
				p, err := records.NewPrinter(a, d, format, body, &g.Decoding)
				if err != nil {
					return err
				}
				defer p.Warn()
				began := time.Now()
				err = printMatches(cmd.Context(), a, p, &g, limit)
				if !a.JSON || !g.looked.Scanned() { // the report of a scan already has the time
					stores.PrintReadTime(a, d, began)
				}
				return err
			})
		},
	}
	r.AddTo(cmd)
	f := cmd.Flags()
	flags.AddSeveral(cmd, &g.offsets, "offset", "physical offset")
	flags.AddSeveral(cmd, &g.queueOffsets, "queue-offset", "offset in the queue")
	f.Var((*flags.Time)(&g.time), "time", "store time: "+where.TimeForms)
	f.Int64Var(&limit, "limit", 0, "stop after this many records (0: one with --time, otherwise all)")
	f.Int64Var(&g.maxScan, "scan", defaultScan, "bytes at the end of the log to search if the index has no match (0: all)")
	records.AddPrintFlags(cmd, &body, &format)
	g.AddTo(cmd)
	return cmd
}

// checkGet refuses flags that name no message, or name it in two ways.
func checkGet(cmd *cobra.Command, g *finder) error {
	g.byTime = cmd.Flags().Changed("time")
	own := slices.DeleteFunc([]string{"offset", "queue-offset", "time"}, func(name string) bool { return !cmd.Flags().Changed(name) })
	switch {
	case len(own) > 1, len(own) == 1 && len(g.Spec.IDs) > 0, len(own)+len(g.Given()) == 0:
		return errGet
	case len(g.queueOffsets) > 0 && len(g.Topics) == 0:
		return fmt.Errorf("--queue-offset needs --topic\n%w", errGet)
	case len(g.queueOffsets) > 0 && len(g.QueueIDs) == 0:
		return fmt.Errorf("--queue-offset needs --queue\n%w", errGet)
	}
	return nil
}

// printMatches prints the matches that the store still serves, and names the first of the others.
func printMatches(ctx context.Context, a *cli.App, p *records.Printer, g *finder, limit int64) error {
	if g.byTime && limit == 0 {
		limit = 1
	}
	batches := p.Dir.BatchFinder()
	defer batches.Close()
	named := false
	served := func(r *read.LogRecord) bool {
		gone := transfer.IsGone(p.Removals.RemovalOf, &r.Record, g.Topics)
		if gone && !named {
			named = true
			how := cmp.Or(p.Removals.DescribeRemoval(&r.Record), "removed from its light queue")
			a.Remark(fmt.Sprintf("the match at %s was %s; cat lists removed messages", transfer.PlaceOf(&r.Record), how))
		}
		return !gone
	}
	var told []*transactions.History
	defer func() { remarkOnTransactions(a, told) }()
	return g.each(ctx, a, p.Dir, limit, served, func(r *read.LogRecord) error {
		isTold := slices.ContainsFunc(told, func(h *transactions.History) bool { return h.Has(r.PhysicalOffset) })
		if len(told) < maxHistories && !isTold {
			h, err := transactions.Of(ctx, p.Dir, r, g.maxScan)
			if err != nil {
				return err
			}
			if h != nil {
				told = append(told, h)
			}
		}
		if p.Unpacks() {
			return p.PrintAll(find.Messages(p.Dir, &find.Filter{}, r), records.BatchOf(a, batches, r))
		}
		return p.Print(r, records.BatchOf(a, batches, r))
	})
}

// maxHistories is the number of transactions of which get tells the history. Each may need a search of the log.
const maxHistories = 10

// remarkOnTransactions tells what has become of the transactions among the matches, because one record does not show that.
func remarkOnTransactions(a *cli.App, all []*transactions.History) {
	for _, h := range all {
		a.Remark(fmt.Sprintf("the transaction that begins at %d: %v", h.Begin(), h))
	}
	if len(all) == maxHistories {
		a.Remark("tx takes the same filters, and has the history of each transaction")
	}
}
