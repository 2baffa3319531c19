package find

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/client/pendingadmin"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const changeHelp = `

The filters are those of pending, and one besides --kind is needed, or --all. --dry-run only lists
the messages. Each is changed once: after a failure or a kill, run the same command again.

Without --namesrv, the store in DIR must be stopped. With it, the change goes through the rocketstore
broker that runs on DIR, and needs an administrator's account if the broker has access rules.

The exit status is 1 if a chosen message could not be changed. One that no longer waits is "unchanged".`

// changeVerb describes a verb that changes pending messages.
type changeVerb struct {
	name, done  string
	kinds       []string // that it selects
	short, more string
}

func changeVerbs() []changeVerb {
	undecided := []string{pending.Transaction, pending.GivenUp}
	return []changeVerb{
		{
			pendingadmin.Commit, "committed", undecided, "Deliver open or given-up transactions",
			"Ask the producer's database first: the message arrives even if its local transaction has failed.",
		},
		{
			pendingadmin.Rollback, "rolled back", undecided, "Roll back open transactions, and dismiss given-up ones",
			"Ask the producer's database first: the message is dropped even if its local transaction has succeeded.",
		},
		{
			pendingadmin.Retry, "retried",
			[]string{pending.Dead, pending.Retrying},
			"Give dead letters back to their group, and let failed jobs come now",
			"A dead letter reaches no other group, and begins with its first attempt. It leaves the list, and\ngroup redrive leaves it out.",
		},
		{
			pendingadmin.Cancel, "cancelled",
			[]string{pending.Timer, pending.Unacknowledged, pending.Retrying, pending.Retry, pending.Dead, pending.Delay},
			"End timers, jobs, retries and dead letters without delivering them",
			"A job ends only for its group. A message of the kind delay cannot be cancelled.",
		},
	}
}

// change is one run of such a verb.
type change struct {
	changeVerb
	pendingFlags
	app         *cli.App
	network     flags.Network
	broker      string
	timeout     time.Duration
	dryRun, all bool

	// send carries out a request. It is nil in a dry run.
	send    func(context.Context, *pendingadmin.Request) ([]pendingadmin.Result, error)
	table   *cli.Table
	targets []pendingadmin.Target // that wait for send
	rows    []changeRow           // of targets, and of the refused messages among them
	counts  map[string]int        // by the text in the column RESULT
	caveats []string
}

// changeRow is a chosen message in JSON.
type changeRow struct {
	listing.PendingRow
	Result string `json:"result"`
	Error  string `json:"error,omitempty"`

	label, caveat string
}

func (v changeVerb) command(a *cli.App) *cobra.Command {
	c := &change{changeVerb: v, app: a, counts: map[string]int{}}
	cmd := &cobra.Command{
		Use: v.name + " DIR (FILTER... | --all) [--dry-run] [-n HOST:PORT]", Short: v.short, Long: v.short + ".\n" + v.more + changeHelp,
		Args: cobra.ExactArgs(1), RunE: c.run,
	}
	c.addTo(cmd, v.kinds)
	c.network.AddTo(cmd)
	namesrv := cmd.Flag("namesrv")
	namesrv.DefValue, namesrv.Usage = "", "go through the broker that runs on DIR; its name servers, HOST:PORT;…"
	f := cmd.Flags()
	f.StringVar(&c.broker, "broker", "", "only the broker or the cluster of this name")
	f.DurationVar(&c.timeout, "timeout", 5*time.Minute, fmt.Sprintf("how long to wait for the broker, for each %d messages", pendingadmin.MaxTargets))
	f.BoolVar(&c.dryRun, "dry-run", false, "list the messages, and change nothing")
	f.BoolVar(&c.all, "all", false, "go on without a filter")
	flags.AddTiered(a, cmd)
	return cmd
}

func (c *change) run(cmd *cobra.Command, args []string) error {
	ctx, dir := cmd.Context(), args[0]
	switch err := c.check(cmd); {
	case err != nil:
		return err
	case c.dryRun:
		return c.changeAll(ctx, dir)
	case cmd.Flags().Changed("namesrv"):
		return c.onBroker(ctx, dir)
	}
	return c.onStore(ctx, dir)
}

// check refuses flags that would choose more than the operator has meant.
func (c *change) check(cmd *cobra.Command) error {
	if err := c.prepare(c.app); err != nil {
		return err
	}
	for _, kind := range c.pendingFlags.kinds {
		if !slices.Contains(c.changeVerb.kinds, kind) {
			return fmt.Errorf("--kind %s: pending %s takes only %s", kind, c.name, strings.Join(c.changeVerb.kinds, ", "))
		}
	}
	narrows := len(c.groups) > 0
	for _, name := range c.selection.Given() {
		isOpenBound := cmd.Flag(name).Value.Type() == "int64" && cmd.Flag(name).Value.String() == "0"
		if isOpenBound && strings.HasPrefix(name, "to") {
			return fmt.Errorf("--%s 0 means no bound: give an offset above 0, or leave the flag out", name)
		}
		narrows = narrows || !isOpenBound
	}
	switch {
	case c.selection.Limit < 0, c.selection.Limit == 0 && cmd.Flags().Changed("limit"):
		return errors.New("--limit must be above 0: leave it out for no limit")
	case c.broker != "" && !cmd.Flags().Changed("namesrv"):
		return errors.New("--broker needs --namesrv")
	case !narrows && !c.all && !c.dryRun:
		return fmt.Errorf("no filter is given: choose messages with --key, --id, --group, --topic or another filter, or %s all with --all; "+
			"--dry-run lists them", c.name)
	}
	return nil
}

func (c *change) onStore(ctx context.Context, dir string) error {
	o := &rocketstore.Options{LogDirs: c.reading.LogDirs, HoldDelayed: true, Sync: rocketstore.SyncInterval} // each request ends with a sync
	sizes := c.reading.Sizes                                                                                 // a store without a queue or an index does not show theirs
	o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = sizes.CommitLog, sizes.Queue, sizes.IndexSlots, sizes.IndexEntries
	if err := stores.CheckUnused(c.app, dir, o); err != nil {
		return fmt.Errorf("%w\nto go through a running rocketstore broker, add --namesrv HOST:PORT", err)
	}
	s, err := stores.Open(ctx, c.app, dir, o)
	if err != nil {
		return err
	}
	c.send = func(ctx context.Context, r *pendingadmin.Request) ([]pendingadmin.Result, error) {
		results, err := pendingadmin.Run(ctx, (*assembly.Store)(s), r)
		if err != nil {
			return nil, err
		}
		return results, s.Sync()
	}
	err = c.changeAll(ctx, dir)
	return errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}

func (c *change) onBroker(ctx context.Context, dir string) error {
	conn, err := client.New(new(c.network.ClientOptions()))
	if err != nil {
		return err
	}
	defer conn.Close()
	c.send = func(ctx context.Context, r *pendingadmin.Request) ([]pendingadmin.Result, error) {
		ctx, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		return pendingadmin.Send(ctx, conn, c.broker, r)
	}
	return c.changeAll(ctx, dir)
}

// changeAll changes the chosen messages in log order. The list ends where the log ended at its beginning, so it never meets the
// records that the changes add.
func (c *change) changeAll(ctx context.Context, dir string) error {
	a, s, q := c.app, &c.selection, c.query()
	if len(q.Kinds) == 0 {
		q.Kinds = c.changeVerb.kinds
	}
	c.table = a.Table(cli.Left("RESULT", 12), cli.Left("KIND", 14), cli.Left("TOPIC", 20), cli.Left("GROUP", 20), cli.Right("OFFSET", 12), cli.Left("KEYS", 20))
	return stores.Read(a, &c.reading, dir, func(d *read.Dir) error {
		stores.WarnOfUnread(a, d, "", nil)
		defer c.printTotals()
		n := int64(0)
		for it, err := range pending.List(ctx, d, q, a.Finding) {
			if err == nil {
				err = c.add(ctx, &it)
			}
			if err != nil {
				return err
			}
			n++
			if n == s.Limit {
				return c.flush(ctx)
			}
		}
		a.Remarks(s.Chosen.UnmetKeys())
		if n == 0 {
			a.Remark(fmt.Sprintf(`nothing was changed: no pending message matches among the kinds %s; "storectl pending DIR" lists all`, strings.Join(q.Kinds, ", ")))
		}
		return c.flush(ctx)
	})
}

func (c *change) add(ctx context.Context, it *pending.Item) error {
	r := &it.Record
	c.selection.Chosen.CountKeys(&r.Record)
	row := changeRow{PendingRow: listing.PendingRowOf(it), label: it.Label(), caveat: c.caveatFor(it)}
	if it.Outcome == transactions.Committed || it.Outcome == transactions.RolledBack {
		row.label = string(it.Outcome)
	}
	switch {
	case it.Kind == pending.Delay:
		row.Error = "a message in a delay level cannot be cancelled, because no format has a record for that; it will be delivered"
	case it.Outcome == transactions.Committed && c.name == pendingadmin.Rollback:
		row.Error = `it is delivered already; "pending commit" ends the checks, and does not deliver it again`
	case it.Outcome == transactions.RolledBack && c.name == pendingadmin.Commit:
		row.Error = `it is rolled back already; "pending rollback" ends the checks`
	case r.Archive != "":
		row.Error = `only an archive has the record: send it with "storectl resend"`
	}
	t := pendingadmin.TargetOf(&r.Record)
	t.Group, t.Delivered = it.Group, it.Outcome == transactions.Committed
	if it.Kind == pending.Unacknowledged {
		t = pendingadmin.JobTarget(&r.Record, it.Group)
	}
	c.rows = append(c.rows, row)
	if row.Error == "" {
		c.targets = append(c.targets, t)
	}
	if len(c.rows) == pendingadmin.MaxTargets || c.dryRun {
		return c.flush(ctx)
	}
	return nil
}

// caveatFor returns what RocketMQ does not honour of a change, or "".
func (c *change) caveatFor(it *pending.Item) string {
	switch {
	case it.Kind == pending.Dead:
		return "RocketMQ cannot mark a dead letter, so its tools and consumers still see these in their topic"
	case it.Outcome == transactions.Committed:
		return "a transaction that was committed before is not delivered again: only its checks end"
	case it.Kind == pending.Transaction, string(it.Record.Topic) == names.TimerTopic:
		return ""
	case it.Kind == pending.GivenUp:
		return "RocketMQ cannot mark a given-up transaction: its tools still show these in " + names.GiveUpTopic + ", so do not resume them there"
	case c.name == pendingadmin.Cancel:
		return "if RocketMQ takes over this store, it may still deliver the cancelled jobs and retries that their group's offset has not passed"
	}
	return ""
}

// flush sends the collected targets, and prints their results.
func (c *change) flush(ctx context.Context) (err error) {
	targets, rows := c.targets, c.rows
	c.targets, c.rows = nil, nil
	var results []pendingadmin.Result
	if len(targets) > 0 && !c.dryRun {
		results, err = c.send(ctx, &pendingadmin.Request{Verb: c.name, Targets: targets})
	}
	if err != nil {
		return fmt.Errorf("%w\nthe same command goes on with what is still pending, and changes nothing twice", err)
	}
	for i := range rows {
		row, result := &rows[i], "chosen"
		if row.Error != "" {
			result = string(pendingadmin.Failed)
		} else if !c.dryRun {
			result, row.Error = c.describe(results[0])
			results = results[1:]
		}
		if err := c.print(row, result); err != nil {
			return err
		}
	}
	return nil
}

// describe returns the text for the column RESULT, and the reason of a failure.
func (c *change) describe(r pendingadmin.Result) (result, reason string) {
	switch r.Status {
	case pendingadmin.Done:
		return c.done, ""
	case pendingadmin.Absent:
		return string(pendingadmin.Failed), "the store no longer has the record, or it is damaged"
	default:
		return string(r.Status), r.Error
	}
}

func (c *change) print(row *changeRow, result string) error {
	row.Result = result
	c.counts[result]++
	if row.Error != "" {
		c.app.Missing(fmt.Errorf("the record at %d: %s", row.PhysicalOffset, row.Error))
	} else if result != string(pendingadmin.Unchanged) && row.caveat != "" && !slices.Contains(c.caveats, row.caveat) {
		c.caveats = append(c.caveats, row.caveat)
	}
	return c.table.Row(row, result, row.label, row.Topic, row.Group, row.PhysicalOffset, strings.Join(row.Keys, " "))
}

func (c *change) printTotals() {
	var totals []string
	for _, result := range []string{"chosen", c.done, string(pendingadmin.Unchanged), string(pendingadmin.Failed)} {
		if n := c.counts[result]; n > 0 {
			totals = append(totals, fmt.Sprintf("%d %s", n, result))
		}
	}
	if c.dryRun && totals != nil {
		totals = append(totals, "but this is a dry run: nothing was changed")
	}
	if totals != nil {
		c.app.Remark(strings.Join(totals, ", "))
	}
	c.app.Remarks(c.caveats)
}
