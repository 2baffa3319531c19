package fix

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// expired is the JSON output of expire.
type expired struct {
	DryRun   bool         `json:"dryRun"`
	LogStart int64        `json:"logStart"`         // physical offset of the log's new start
	Bytes    int64        `json:"bytes"`            // total size of the files
	Messages int64        `json:"messages"`         // queue offsets that are no longer readable
	Files    []expiredRow `json:"files"`            // in order of deletion
	Queues   []string     `json:"queues"`           // queue folders that are removed entirely
	Kept     pendingRow   `json:"kept,omitzero"`    // in segments that are due, but stay
	Dropped  pendingRow   `json:"dropped,omitzero"` // deleted by --force
	KeptFor  string       `json:"keptFor,omitzero"` // the topic@group that has yet to consume a segment that is old enough
	// Held is the bytes of further segments that could go if the store had kept files.
	Held int64 `json:"heldBytes,omitzero"`
}

// pendingRow counts messages that no consumer could read yet, and the remembered ids of batches.
type pendingRow struct {
	Delayed      int64 `json:"delayed"`
	Transactions int64 `json:"transactions"`
	IDs          int64 `json:"ids,omitempty"`
	Jobs         int64 `json:"jobs,omitempty"`
}

func (o pendingRow) String() string {
	return fmt.Sprintf("%d waiting delayed messages and %d open transactions", o.Delayed, o.Transactions)
}

type expiredRow struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
}

func expireVerb(a *cli.App) *cobra.Command {
	var w stores.Writing
	var o rocketstore.ExpireOptions
	var queues, allTopics bool
	cmd := &cobra.Command{
		Use:   "expire DIR [--older-than 72h] [--max-bytes N] [--dry-run]",
		Short: "Delete the oldest segments and the files that depend on them",
		Long: `Delete the oldest segments of the commit log while they are older than --older-than or the log
exceeds --max-bytes. A segment's age is that of its youngest record. The last segment is always kept.

Deletion stops at a segment with a delayed message that still waits, or with an open transaction.
--force deletes such segments too, and their messages are never delivered. Add --dry-run to see
how many. The same holds for the ids of atomic batches that the store still remembers.

If the store has kept files, such messages are copied there instead, unless its program has set
NoKeptFiles. expire never writes the first kept file, because RocketMQ would then refuse to start.

Only --force takes a job that a work queue has not finished, unless its group lets jobs expire.
--max-bytes spares its dead letters too.

If the store's program has set KeepUnconsumed, --older-than also stops at a message that a consumer
group has yet to read. --force overrides that, and so does --max-bytes, as in the program.
With RefuseWhenFull, only --force takes such a message or a dead letter.

If the program has rules for single topics, it may keep some of them longer. expire does not know
those rules, so --older-than then needs --all-topics.

Queue, index, state table and redo log files that refer only to deleted messages are deleted too.
Without either flag, expire deletes only such files.

--queues also removes queues that have no messages left. rocketstore continues such a queue at its
old offset, but RocketMQ restarts it at 0.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			w.Options.HoldDelayed, w.Options.ReadOnly, w.Options.Retention.KeepQueues = true, o.DryRun, !queues
			done, err := expireStore(cmd.Context(), a, args[0], &w.Options, o, allTopics)
			if err != nil && len(done.Files) > 0 {
				return errors.Join(printExpired(a, done, o.DryRun, 0), err)
			}
			if err != nil && !stores.IsRefusal(err) {
				return err
			}
			if err != nil {
				a.Missing(err)
				return nil
			}
			return printExpired(a, done, o.DryRun, heldBytes(cmd.Context(), args[0], w.Options, o, done.LogStart))
		},
	}
	w.AddTo(cmd)
	f := cmd.Flags()
	f.Var((*flags.Age)(&o.OlderThan), "older-than", "delete segments whose last record is older than this, such as 72h or 3d")
	f.Int64Var(&o.MaxBytes, "max-bytes", 0, "delete segments until the commit log has at most this many bytes")
	f.BoolVar(&o.DryRun, "dry-run", false, "list the files without deleting them")
	f.BoolVar(&o.Force, "force", false, "also delete waiting delayed messages, open transactions, remembered ids and unconsumed messages")
	f.BoolVar(&w.Options.Retention.IgnoreUploads, "ignore-uploads", false, "also delete what RocketMQ has yet to upload to tiered storage")
	f.BoolVar(&allTopics, "all-topics", false, "apply --older-than even to topics that the store's program keeps longer")
	f.BoolVar(&queues, "queues", false, "remove queues that have no message left")
	return cmd
}

var errTopicRules = errors.New("the store's program has rules for single topics, and may keep some longer than --older-than: " +
	"let the program delete, or add --all-topics to take the old messages of every topic")

func expireStore(ctx context.Context, a *cli.App, dir string, opts *rocketstore.Options, o rocketstore.ExpireOptions, allTopics bool) (done rocketstore.Expired, err error) {
	if o.OlderThan < 0 || o.MaxBytes < 0 {
		return done, errors.New("--older-than and --max-bytes must not be negative")
	}
	s, err := stores.Open(ctx, a, dir, opts)
	if err != nil {
		return done, err
	}
	if o.OlderThan > 0 && !allTopics && (*assembly.Store)(s).HasTopicRules() {
		return done, errors.Join(errTopicRules, s.Close(context.WithoutCancel(ctx)))
	}
	done, err = s.Expire(ctx, o)
	if consumer := (*assembly.Store)(s).Retention().Overtaken(); consumer != "" {
		a.Remark("this deletion includes messages that were kept for " + consumer + ", which has not consumed them")
	}
	report := s.Report()
	closed := s.Close(context.WithoutCancel(ctx))
	if errors.Is(closed, rocketstore.ErrDiskFull) && len(done.Files) > 0 { // a copy that shares the blocks keeps them in use
		a.Remark("the disk is still full, so the next opening completes the recovery: " + closed.Error())
		closed = nil
	}
	if err = errors.Join(err, closed); err == nil && o.DryRun && !report.Trusted && report.Start < done.LogStart {
		err = warnOfStaleCounts(ctx, a, dir, opts)
	}
	return done, err
}

// heldBytes returns how much more of the log could go with a first kept file. The log begins at start. It is 0 if that is unknown.
func heldBytes(ctx context.Context, dir string, opts rocketstore.Options, o rocketstore.ExpireOptions, start int64) int64 {
	opts.ReadOnly, opts.Wiring.NoFirstKeptFile, o.DryRun = true, false, true
	opts.Recovery.Progress = nil // its bar has ended
	s, err := rocketstore.OpenContext(ctx, dir, &opts)
	if err != nil {
		return 0
	}
	defer func() { _ = s.Close(ctx) }() // only read
	could, err := s.Expire(ctx, o)
	if err != nil || !(*assembly.Store)(s).Kept().List().IsEmpty() {
		return 0
	}
	return max(0, could.LogStart-start)
}

// warnOfStaleCounts warns if recovery would change the files from which a dry run counts. The real run recovers first.
func warnOfStaleCounts(ctx context.Context, a *cli.App, dir string, opts *rocketstore.Options) error {
	if pid, err := repair.InUse(dir); err == nil && pid != 0 {
		return nil // a running store is always a little behind its log
	}
	d, changes, err := rocketstore.Plan(ctx, dir, opts)
	if stores.IsRefusal(err) {
		return nil // recovery never changes this store
	}
	if err != nil {
		return err
	}
	if d.Refused != nil || slices.ContainsFunc(changes, func(c recovery.Change) bool {
		return strings.HasPrefix(c.File, recovery.QueueDir) || strings.HasPrefix(c.File, path.Dir(derive.StateTableDir))
	}) {
		a.Missing(remedy.Errorf("the counts may be incomplete, because the store needs recovery; more delayed messages and "+
			"transactions may wait: run %v first, then repeat the dry run", remedy.Run("recover")))
	}
	return nil
}

func printExpired(a *cli.App, done rocketstore.Expired, dryRun bool, held int64) error {
	row := expired{dryRun, done.LogStart, done.Bytes, done.Messages, []expiredRow{}, append([]string{}, done.Queues...), pendingRow(done.Kept), pendingRow(done.Dropped), done.KeptFor, held}
	for _, f := range done.Files {
		row.Files = append(row.Files, expiredRow{f.Name, f.Bytes})
	}
	if a.JSON {
		return a.Line(row)
	}
	for _, f := range row.Files {
		fmt.Fprintf(a.Out, "%12d %s\n", f.Bytes, cli.Printable(f.File))
	}
	for _, q := range row.Queues {
		fmt.Fprintf(a.Out, "%12s %s\n", "queue", cli.Printable(q))
	}
	verb := "deleted"
	if dryRun {
		verb = "would delete"
	}
	if row.Kept.Delayed+row.Kept.Transactions > 0 {
		fmt.Fprintf(a.Out, "more segments are due, but stay for %v; --force deletes them\n", row.Kept)
	}
	if row.KeptFor != "" {
		fmt.Fprintf(a.Out, "more segments are due, but stay until %s has consumed them; --force deletes them\n", cli.Printable(row.KeptFor))
	}
	if row.Kept.Jobs > 0 {
		fmt.Fprintf(a.Out, "more segments are due, but stay for %d unacknowledged jobs; --force deletes them\n", row.Kept.Jobs)
	}
	if row.Dropped.Jobs > 0 {
		fmt.Fprintf(a.Out, "%s %d unacknowledged jobs; they never come again\n", verb, row.Dropped.Jobs)
	}
	if row.Kept.IDs > 0 {
		fmt.Fprintf(a.Out, "more segments are due, but stay for %d remembered ids of batches; --force deletes them\n", row.Kept.IDs)
	}
	if row.Dropped.IDs > 0 {
		fmt.Fprintf(a.Out, "%s %d remembered ids; their batches may be committed again\n", verb, row.Dropped.IDs)
	}
	if row.Dropped.Delayed+row.Dropped.Transactions > 0 {
		fmt.Fprintf(a.Out, "%s %v; no consumer gets them\n", verb, row.Dropped)
	}
	if held > 0 {
		fmt.Fprintf(a.Out, "segments of %d bytes stay for a few live messages: expire gives no store its first kept file, "+
			"because RocketMQ would then refuse to start; the store's own program does\n", held)
	}
	fmt.Fprintf(a.Out, "%s %d files of %d bytes and %d queues; %d queue offsets; the log begins at %d\n",
		verb, len(row.Files), row.Bytes, len(row.Queues), row.Messages, row.LogStart)
	return nil
}
