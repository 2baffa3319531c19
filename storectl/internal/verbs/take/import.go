package take

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/internal/tool/unpack"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const importHelp = `Import the output of "storectl export" from FILE or standard input. It may be JSON lines, a JSON
array or raw records. JSON is UTF-8, or UTF-16 with a byte order mark. A FILE whose name ends in .gz,
.bz2 or .zst is decompressed. A message may have up to 64 MiB. You may edit topic, queueId, tags and
keys in a line; "" removes tags or keys.

Parts may be joined in any order and may overlap. import first checks and sorts the whole input in a
temporary file of about the same size. That file is in DIR, or with --namesrv in TMPDIR.

With DIR, import creates a new store. Records keep their content and store time, but get new
physical offsets. A message keeps its queue offset, unless it was moved to another queue, the offset
is taken, or a large gap precedes it in a topic that is not compacted. The store appears only when
it is complete. The same command with the same input resumes an interrupted import. A topic whose
lines have "compacted":true becomes compacted. Batch records of 5.x become ordinary messages.

After "export --state", the new store also gets the topics, the consumer groups with their offsets
and open jobs, and the ends of queues. Its dialect and delay levels default to the source's. No
message may then change its queue offset. --namesrv refuses such an export.

With --namesrv, import sends the messages to brokers, in order within each queue. A message keeps
its topic, queue id, properties, flag, born time and body. If it has no unique key, its old message
id becomes one. The broker assigns new offsets, hosts and store time, and resets the retry count
outside %RETRY% topics. Properties of a completed delay or transaction are removed.

A waiting timer or delayed message keeps its delivery time, and a finished one is left out. RocketMQ
3 and 4 have no timers, so a delayed message begins its delay again there.

These records are counted but not sent: system topics, prepared and rollback records of 3.1, and
replies. Open transactions, values, and timers for RocketMQ 3 and 4 cannot be sent either. They
also count as failed, and the exit status is 1.

Sending stops at the first record that no broker accepts. --keep-going reports and skips such
records, with exit status 1. With --cursor FILE, the next call with the same input resumes. After a
kill, up to 256 records may be sent twice. The exit status is also 1 if a broker has stored a
message without confirming its flush or replication. Such a message counts as sent.`

func importVerb(a *cli.App) *cobra.Command {
	var w stores.Writing
	var s importSend
	cmd := &cobra.Command{
		Use:   "import DIR [FILE] | import -n HOST:PORT [FILE]",
		Short: "Create a store from an export, or send an export to brokers",
		Long:  importHelp,
		Args:  cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			dirs := 1
			if s.NameServers != "" {
				dirs = 0
			}
			switch err := s.check(cmd); {
			case err != nil:
				return err
			case len(args) < dirs:
				return errors.New("missing DIR: name the new store, or use --namesrv to send to brokers")
			case len(args) > dirs+1:
				return errors.New("with --namesrv there is no DIR, only one FILE")
			}
			in, name := cmd.InOrStdin(), ""
			if len(args) == dirs+1 && args[dirs] != "-" {
				f, err := os.Open(args[dirs])
				if err != nil {
					return err
				}
				defer func() { _ = f.Close() }() // read-only
				in, name = f, f.Name()
			}
			in, release := cli.Interruptible(cmd.Context(), in)
			defer release()
			in, err := unpack.Decompress(name, in)
			switch {
			case err != nil:
			case dirs == 0:
				err = toBrokers(cmd.Context(), a, &s, in)
			default:
				err = newStore(cmd.Context(), a, args[0], &w.Options, in)
			}
			if err != nil && len(args) > dirs {
				err = fmt.Errorf("import %s: %w", args[dirs], err)
			}
			return err
		},
	}
	w.AddTo(cmd)
	s.flags(cmd)
	return cmd
}

// newStore creates a store from an export. A failed import leaves nothing behind; an interrupted one can be resumed.
func newStore(ctx context.Context, a *cli.App, dir string, o *rocketstore.Options, in io.Reader) error {
	o.SegmentSize = cmp.Or(o.SegmentSize, 1<<30)
	t, err := resume.OpenImport(dir, o)
	if err != nil {
		return err
	}
	records, err := transfer.NewSpool(ctx, in, t.Path)
	if err != nil {
		return t.Abandon(err)
	}
	done, err := fillStore(ctx, a, t, o, records)
	switch err = errors.Join(err, records.Close()); {
	case err == nil:
		err = t.Publish()
	case !errors.Is(err, context.Canceled):
		return t.Abandon(err)
	}
	if err != nil {
		return errors.Join(workdir.Resumable(err, dir), t.Close())
	}
	a.RemarkCount(done.ResumedAt, "resumed an interrupted import at offset %d")
	reportSkipped(a, records)
	return printImported(a, done, o)
}

// printImported prints the totals of a new store, and points out where it differs from its source.
func printImported(a *cli.App, done transfer.Result, o *rocketstore.Options) error {
	if done.Batches > 0 {
		a.Missing(fmt.Errorf("batch records of 5.x whose body is not a list of messages, so that consumers get each as one message: %d", done.Batches))
	}
	a.RemarkCount(done.Archived, "messages before a large gap that only a compaction log has: %d (RocketMQ 3 and 4 do not read it)")
	a.RemarkCount(done.Delivered, "delivered delayed messages that were left out: %d")
	if d, _ := dialect.Parse(cmp.Or(o.Dialect, "4.9")); done.Prepared > 0 && !d.HasStateTable && o.Transactions != rocketstore.StateTable { // opening has checked the name
		a.Remark(fmt.Sprintf("open transactions of 3.1 that this store will never check or commit: %d (to keep them, import again with --dialect 3.1)",
			done.Prepared))
	}
	if done.Records == 0 {
		a.Remark("the input has no records, so the new store is empty: check that the export succeeded")
	}
	a.RemarkCount(done.Marks, "heads and notes of atomic batches that were left out: %d")
	a.RemarkCount(done.Finished, "finished timers and recalls that were left out: %d")
	a.RemarkCount(done.Renumbered, "messages with a new queue offset: %d (old consumer offsets do not apply to their queues)")
	a.RemarkCount(done.Gaps, "queue offsets without a message: %d (for each, RocketMQ may deliver the next message once more; "+
		"import --namesrv leaves no gaps)")
	if done.Delayed > 0 && o.Recovery.DelayLevels == "" {
		a.Remark("delayed messages got the default delays; if the source broker had its own messageDelayLevel, import again with --delay-levels")
	}
	a.RemarkCount(done.Catalog, "records with values, trims or deleted topics: %d")
	a.RemarkCount(done.Keyless, "messages that consumers do not get, because their topic is compacted and they have no key: %d")
	if done.Readable+done.Catalog+done.Keyless < done.Records {
		a.Remark(fmt.Sprintf("consumers can read %d of the %d records; %d serve transactions and delays",
			done.Readable, done.Records, done.Records-done.Readable-done.Catalog-done.Keyless))
	}
	return a.Table(cli.Right("RECORDS", 10), cli.Right("END", 12)).Row(struct {
		Records int64 `json:"records"`
		End     int64 `json:"end"`
	}{done.Records, done.End}, done.Records, done.End)
}

// fillStore writes what the store in the work directory lacks.
func fillStore(ctx context.Context, a *cli.App, t *resume.Import, o *rocketstore.Options, records *transfer.Spool) (transfer.Result, error) {
	return transfer.Import(ctx, t.Result(), o, records, func(ctx context.Context, dir string, o *rocketstore.Options) (*rocketstore.Store, error) {
		s, err := stores.Open(ctx, a, dir, o)
		if err != nil {
			return nil, err
		}
		if _, end := s.Bounds(); end > 0 && !t.Resumed { // --commitlog names an existing log
			return nil, errors.Join(t.NotEmpty(), s.Close(context.WithoutCancel(ctx)))
		}
		return s, nil
	})
}

func reportSkipped(a *cli.App, records *transfer.Spool) {
	a.RemarkCount(records.Duplicates, "repeated records that were skipped: %d")
	a.RemarkCount(records.Removed, "messages that the input trims or deletes later: %d (to keep them, remove those lines of %s)", names.CatalogTopic)
	a.RemarkCount(int64(records.IgnoredRemovals), "trims and deletions that were not applied, because the input mixes stores: %d")
}
