package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/transfer"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

var errNotNew = errors.New("the directory is not empty: import creates a new store")

const importHelp = `Import the output of "storectl export" from FILE or standard input. It may be JSON lines, a JSON
array or raw records, in UTF-8 or UTF-16, compressed with gzip or zstd. A message may have up to 64
MiB. You may edit topic, queueId, tags and keys in a line; "" removes tags or keys.

Parts may be joined in any order and may overlap. import first checks and sorts the whole input in a
temporary file of about the same size. That file is in DIR, or with --namesrv in TMPDIR.

With DIR, import creates a new store. Records keep their content and store time, but get new
physical offsets. A message keeps its queue offset, unless it was moved to another queue, the offset
is taken, or a large gap precedes it. The store appears only when it is complete. The same command
with the same input resumes an interrupted import. A topic whose lines have "compacted":true becomes
compacted.

With --namesrv, import sends the messages to brokers, in order within each queue. A message keeps
its topic, queue id, properties, flag, born time and body. If it has no unique key, its old message
id becomes one. The broker assigns new offsets, hosts and store time, and resets the retry count
outside %RETRY% topics. Properties of a completed delay or transaction are removed.

A waiting timer keeps its delivery time, and a finished one is left out. RocketMQ 3 and 4 have no
timers and deliver such a message at once.

These records are counted but not sent: system topics, prepared and rollback records of 3.1,
replies, and batches of 5.x. --delayed also sends the records of the schedule topic and restarts
their delay, so export only those that were still waiting.

Sending stops at the first record that no broker accepts. --keep-going reports and skips such
records, with exit status 1. With --cursor FILE, the next call with the same input resumes. After a
kill, up to 256 records may be sent twice.`

func (a *app) importRecords() *cobra.Command {
	var w writing
	var s importSend
	cmd := &cobra.Command{
		Use:   "import DIR [FILE] | import -n HOST:PORT [FILE]",
		Short: "Create a store from an export, or send an export to brokers",
		Long:  importHelp,
		Args:  cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			dirs := 1
			if s.namesrv != "" {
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
			in := cmd.InOrStdin()
			if len(args) == dirs+1 && args[dirs] != "-" {
				f, err := os.Open(args[dirs])
				if err != nil {
					return err
				}
				defer func() { _ = f.Close() }() // read-only
				in = f
			}
			in, release := interruptible(cmd.Context(), in)
			defer release()
			var err error
			if dirs == 0 {
				err = a.toBrokers(cmd.Context(), &s, in)
			} else {
				err = a.newStore(cmd.Context(), args[0], &w.opts, in)
			}
			if err != nil && len(args) > dirs {
				err = fmt.Errorf("import %s: %w", args[dirs], err)
			}
			return err
		},
	}
	w.flags(cmd)
	s.flags(cmd)
	return cmd
}

// newStore creates a store from an export. A failed import leaves nothing behind; an interrupted one can be resumed.
func (a *app) newStore(ctx context.Context, dir string, o *rocketstore.Options, in io.Reader) error {
	o.SegmentSize, o.HoldDelayed = cmp.Or(o.SegmentSize, 1<<30), true
	t, err := openImportDir(dir, o)
	if err != nil {
		return err
	}
	records, err := transfer.NewSpool(ctx, in, t.path)
	if err != nil {
		return t.abandon(err)
	}
	done, err := a.fillStore(ctx, t, o, records)
	switch err = errors.Join(err, records.Close()); {
	case err == nil:
		err = t.publish()
	case !errors.Is(err, context.Canceled):
		return t.abandon(err)
	}
	if err != nil {
		return errors.Join(resumable(err, dir), t.close())
	}
	if done.ResumedAt > 0 {
		a.remark(fmt.Sprintf("resumed an interrupted import at offset %d", done.ResumedAt))
	}
	a.reportSkipped(records)
	return a.printImported(done, o)
}

// printImported prints the totals of a new store, and points out where it differs from its source.
func (a *app) printImported(done transfer.Result, o *rocketstore.Options) error {
	if done.Batches > 0 {
		a.missing(fmt.Errorf("consumers cannot read %d batch records of 5.x, because import writes no batch queues: "+
			"copy such a store with storectl snapshot instead", done.Batches))
	}
	if d, _ := dialect.Parse(cmp.Or(o.Dialect, "4.9")); done.Prepared > 0 && !d.HasStateTable { // opening has checked the name
		a.remark(fmt.Sprintf("open transactions of 3.1 that this store will never check or commit: %d (to keep them, import again with --dialect 3.1)",
			done.Prepared))
	}
	if done.Records == 0 {
		a.remark("the input has no records, so the new store is empty: check that the export succeeded")
	}
	if done.Marks > 0 {
		a.remark(fmt.Sprintf("heads and notes of atomic batches that were left out: %d", done.Marks))
	}
	if done.Finished > 0 {
		a.remark(fmt.Sprintf("finished timers and recalls that were left out: %d", done.Finished))
	}
	if done.Renumbered > 0 {
		a.remark(fmt.Sprintf("messages with a new queue offset: %d (old consumer offsets do not apply to their queues)", done.Renumbered))
	}
	if done.Gaps > 0 {
		a.remark(fmt.Sprintf("queue offsets without a message: %d (for each, RocketMQ may deliver the next message once more; "+
			"import --namesrv leaves no gaps)", done.Gaps))
	}
	if done.Delayed > 0 && o.Recovery.DelayLevels == "" {
		a.remark("delayed messages got the default delays; if the source broker had its own messageDelayLevel, import again with --delay-levels")
	}
	if done.Catalog > 0 {
		a.remark(fmt.Sprintf("records with values, trims or deleted topics: %d", done.Catalog))
	}
	if done.Keyless > 0 {
		a.remark(fmt.Sprintf("messages that consumers do not get, because their topic is compacted and they have no key: %d", done.Keyless))
	}
	if done.Readable+done.Catalog+done.Keyless < done.Records {
		a.remark(fmt.Sprintf("consumers can read %d of the %d records; %d serve transactions and delays",
			done.Readable, done.Records, done.Records-done.Readable-done.Batches-done.Catalog-done.Keyless))
	}
	return a.table(column{"RECORDS", -10}, column{"END", -12}).row(struct {
		Records int64 `json:"records"`
		End     int64 `json:"end"`
	}{done.Records, done.End}, done.Records, done.End)
}

var errNothingImported = errors.New("nothing was imported")

// fillStore opens the store in the work directory, writes the records that it lacks, and closes it.
func (a *app) fillStore(ctx context.Context, t *importDir, o *rocketstore.Options, records *transfer.Spool) (transfer.Result, error) {
	s, err := a.open(ctx, t.file(resultFolder), o)
	if err != nil {
		return transfer.Result{}, err
	}
	closeStore := func() error { return s.Close(context.WithoutCancel(ctx)) }
	if _, end := s.Bounds(); end > 0 && !t.resumed { // --commitlog names an existing log
		return transfer.Result{}, errors.Join(fmt.Errorf("%s: %w", t.dir, errNotNew), closeStore())
	}
	done, err := transfer.Build(ctx, s, o.SegmentSize, records)
	if err = errors.Join(err, closeStore()); err != nil {
		return done, err
	}
	return done, finishImport(t.file(resultFolder), done)
}

func (a *app) reportSkipped(records *transfer.Spool) {
	if records.Duplicates > 0 {
		a.remark(fmt.Sprintf("repeated records that were skipped: %d", records.Duplicates))
	}
	if records.Removed > 0 {
		a.remark(fmt.Sprintf("messages that the input trims or deletes later: %d (to keep them, remove those lines of %s)", records.Removed, systopic.Catalog))
	}
	if records.IgnoredRemovals > 0 {
		a.remark(fmt.Sprintf("trims and deletions that were not applied, because the input mixes stores: %d", records.IgnoredRemovals))
	}
}

// finishImport completes the files of the closed store.
func finishImport(dir string, done transfer.Result) error {
	fsys, err := mappedfile.OpenDir(dir, &mappedfile.DirOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = fsys.(io.Closer).Close() }() // the files are synced by then
	if len(done.Emptied) > 0 {
		err = config.SaveIdleQueues[mappedfile.File](fsys, done.Emptied)
	}
	return errors.Join(err, clampCheckpoint(fsys, done.Latest))
}

// clampCheckpoint limits the checkpoint's times to the latest store time. Imported records were stored in the past, and
// a later checkpoint would make recovery start too late.
func clampCheckpoint(fsys mappedfile.FS, latest int64) error {
	c, damaged, err := recovery.ReadCheckpoint(fsys)
	if err = errors.Join(err, damaged); err != nil {
		return err
	}
	c.Physic, c.Logics, c.Index = min(c.Physic, latest), min(c.Logics, latest), min(c.Index, latest)
	return recovery.WriteCheckpoint(fsys, c, 0o640)
}
