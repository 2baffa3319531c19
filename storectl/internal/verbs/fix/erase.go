package fix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// The procedures for stores that erase refuses.
const (
	eraseRunning = "to erase in a running store: stop its broker, erase, and start it again; then do the same on each slave and copy"
	eraseMember  = `to erase in a group:
  1. stop the producers, then all members, the leader last
  2. run "storectl members recover DIR --plain" and then erase, both on the leader's directory
  3. empty the directories of the other members, and start all members as before`
	eraseDLedger = `to erase in a DLedger group:
  1. stop the producers, then all members
  2. run "storectl convert DIR --to NEW" on the last leader's store, and erase in NEW
  3. start a broker on NEW with enableDLegerCommitLog=false, and delete the stores of all members`
)

const eraseEffect = "still get each message at its offset, with its id and tag; body, keys and user properties are asterisks"

// erasing holds the flags of erase.
type erasing struct {
	flags.Choice
	logDirs []string
	yes     bool
	refused bool // --yes does not help
	backups flags.Several[string]
	access  buckets.Flags
}

func eraseVerb(a *cli.App) *cobra.Command {
	var e erasing
	cmd := &cobra.Command{
		Use:   "erase DIR --where EXPR | --key K [--yes]",
		Short: "Blank chosen messages and all their copies, for good",
		Long: `Overwrite the body, keys, user properties and last errors of the matching messages with asterisks. This cannot be undone.
Without --yes, it only shows what it would do. It takes the filters of cat.

It covers retries, dead letters, delayed, timed and half messages, traces, compaction logs, tiered storage and lost+found.
Offsets, ids and tags stay. Each changed file is replaced with a copy, so the disk needs room for one segment.
After an interruption, run it again; it then needs no filter.
The exit status is 1 if it names something that it cannot reach, such as a snapshot, or a place where a key or
a quoted text of the filters stays, such as a tag, a value or another message. It is also 1 if --where or --text could
not judge some messages, such as text that needs --charset, or if --where names a field that no message has.
At the end it searches the backups that the store has recorded or --backup names. It does not change them.

` + eraseRunning + "\n" + eraseMember,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch err := runErase(cmd.Context(), a, args[0], &e); {
			case errors.Is(err, mappedfile.ErrLocked):
				return fmt.Errorf("%w\n%s", err, eraseRunning)
			case errors.Is(err, erase.ErrDLedger):
				return fmt.Errorf("%s: %w\n%s", args[0], err, eraseDLedger)
			case errors.Is(err, erase.ErrNothing):
				return fmt.Errorf("want --where EXPR, --key or another filter to choose the messages; %w", err)
			default:
				return err
			}
		},
	}
	e.AddTo(cmd)
	flags.AddLogDirs(cmd, &e.logDirs)
	flags.AddSeveral(cmd, &e.backups, "backup", "also report whether the backup at this URL holds the messages")
	e.access.AddTo(cmd)
	cmd.Flags().BoolVar(&e.yes, "yes", false, "really erase")
	return cmd
}

func runErase(ctx context.Context, a *cli.App, dir string, e *erasing) error {
	if err := e.compile(a); err != nil {
		return err
	}
	if err := checkErasable(a, dir, e.logDirs); err != nil {
		return err
	}
	return stores.WithLog(a, e.logDirs, dir, func(d *read.Dir) error {
		input.ReportIncomplete(a, d, 0)
		return eraseIn(ctx, a, dir, d, e)
	})
}

// eraseIn erases in the store d, which lies in dir, and prints the receipt.
func eraseIn(ctx context.Context, a *cli.App, dir string, d *read.Dir, e *erasing) error {
	urls, err := e.knownBackups(dir)
	if err != nil {
		return err
	}
	p, err := eraseLocked(ctx, a, dir, e, e.options(dir, d))
	if p == nil {
		return err
	}
	e.reportDoubts(ctx, a, d, p)
	for _, url := range urls { // this may take long, and the broker can start meanwhile
		e.reportBackup(ctx, a, p, url)
	}
	// A plan comes with an error only if closing has failed, so its receipt is true.
	return errors.Join(err, printReceipt(a, &p.Receipt, e.yes, e.refused))
}

// eraseLocked does the work in the store. It also returns the plan if only closing fails.
func eraseLocked(ctx context.Context, a *cli.App, dir string, e *erasing, o erase.Options) (_ *erase.Plan, err error) {
	fsys, lock, err := stores.Lock(dir, &rocketstore.Options{LogDirs: e.logDirs}, !e.yes)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close(), fsys.(io.Closer).Close()) }()
	bar := a.Progress()
	defer bar.Clear()
	o.Progress, o.Tiered = bar.Update, a.Tiered
	p, err := erase.Prepare(ctx, fsys, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	if err := e.checkLack(p); err != nil {
		bar.Clear()
		a.Missing(err)
		e.yes, e.refused = false, true
	}
	if e.yes {
		if _, err := repair.CheckUnused(dir, e.logDirs...); err != nil { // 3.1 ignores the lock, and may have started since
			return nil, err
		}
		if err := p.Apply(ctx); err != nil {
			bar.Clear()
			a.Remark("the erase is not finished, and no message is damaged: run the same command again")
			return nil, err
		}
	}
	return p, nil
}

// checkErasable refuses an archive, a member and a running store.
func checkErasable(a *cli.App, dir string, logDirs []string) error {
	if consensus.IsMember(dir) {
		return fmt.Errorf("%s belongs to a member of a group, and the other members would restore the messages\n%s", dir, eraseMember)
	}
	return stores.CheckNoWriter(a, dir, &rocketstore.Options{LogDirs: logDirs})
}

func printReceipt(a *cli.App, r *erase.Receipt, done, refused bool) error {
	if len(r.Unreachable)+len(r.Leftovers) > 0 {
		a.Raise(cli.StatusFindings)
	}
	kinds := map[string]int{}
	for i, c := range r.Records {
		kinds[c.Kind]++
		r.Records[i].Topic = names.Show(c.Topic)
	}
	now := time.Now().UnixMilli()
	if a.JSON {
		return a.Line(struct {
			Done bool  `json:"done"`
			At   int64 `json:"at"`
			*erase.Receipt
			Consumers string `json:"consumers"`
		}{done, now, r, eraseEffect})
	}
	t := a.Table(cli.Left("KIND", 11), cli.Left("TOPIC", 26), cli.Right("QUEUE", 5), cli.Right("QOFFSET", 9),
		cli.Right("OFFSET", 10), cli.Left("IN FILE", 0))
	for _, c := range r.Records[:min(len(r.Records), maxSteps)] {
		t.Add(c, c.Kind, c.Topic, c.QueueID, c.QueueOffset, c.Offset, c.File)
	}
	if more := len(r.Records) - maxSteps; more > 0 {
		fmt.Fprintf(a.Out, "and %d more records; --json lists all\n", more)
	}
	label := "would erase"
	if done {
		label = "erased"
		a.Labeled("receipt", "%s", cli.Clock(now))
	}
	if r.Resumed {
		a.Labeled("resumed", "this includes what an interrupted erase has left")
	}
	a.Labeled(label, "messages: %d, records: %d, index entries: %d, files: %d", r.Messages, len(r.Records), r.IndexEntries, len(r.Files))
	if len(kinds) > 0 {
		var counts []string
		for _, kind := range slices.Sorted(maps.Keys(kinds)) {
			counts = append(counts, fmt.Sprintf("%s: %d", kind, kinds[kind]))
		}
		a.Labeled("records", "%s", strings.Join(counts, ", "))
		a.Labeled("consumers", eraseEffect)
	}
	printNotErased(a, r)
	if !done && !refused {
		fmt.Fprintln(a.Out, "nothing was changed; add --yes to erase, which cannot be undone")
	}
	return nil
}

func printNotErased(a *cli.App, r *erase.Receipt) {
	for _, p := range r.Unreachable {
		a.Labeled("cannot reach", "%s: %s", p.File, p.Why)
	}
	for _, l := range r.Leftovers[:min(len(r.Leftovers), maxSteps)] {
		a.Labeled("stays", "%s: offset %d: a key or a quoted text of the filters, in %s; places in this file: %d", l.File, l.Offset, l.In, l.Places)
	}
	if more := len(r.Leftovers) - maxSteps; more > 0 {
		a.Labeled("stays", "%d more; --json lists all", more)
	}
	if len(r.Leftovers) > 0 {
		a.Labeled("next", "choose such a message in a further run; delete such a value, which \"storectl values\" lists, and let its segment expire")
	}
	if r.Skipped > 0 {
		a.Labeled("skipped", `records that the filters could not judge: %d; search them with text contains "word", and --charset if they are not UTF-8`, r.Skipped)
	}
	a.Labeled("not covered", "other backups, exports, slaves, and what consumers have stored")
}
