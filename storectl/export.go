package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/catalog"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/transfer"
)

var (
	errExportBody   = errors.New("--body must be stored, plain or redacted")
	errExportFormat = errors.New("--format must be lines, raw, csv or body")
)

func (a *app) export() *cobra.Command {
	var r reading
	s := selection{messagesOnly: true}
	var body, format string
	var removed bool
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Write records in a lossless format that import reads",
		Long: `Write the records of the commit log as JSON lines for "storectl import". Each line holds the whole
record in base64. It also shows the topic, queue, offsets, store time, tags and keys as plain
fields. --format raw writes only the records' bytes. Damaged records are skipped and reported as
findings. Of an atomic batch, only the messages are written, and none if it is unfinished.
The line of a delivered or cancelled timer has "timer":"finished", so that import leaves it out.

Messages that only a compaction log or tiered storage has come first, with "physicalOffset":-1.

Trimmed messages and those of deleted topics are left out, unless you add --removed. Values and
removals travel as records of the topic rmq_sys_CATALOG.

--body plain decompresses bodies. --body redacted replaces each body with "redacted: SIZE bytes,
xxh64 HASH", except for the broker's own marks that end transactions. Both update the lengths and
CRCs and keep the properties.

--format csv and --format body decode the bodies for people and other tools. import cannot read them.

To resume after an interruption, pass the same --cursor FILE each time. Alternatively, set --from to
the last line's physicalOffset plus 1.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.prepare(); err != nil {
				return err
			}
			if format != "lines" && format != "raw" && !listsMessages(format) {
				return errExportFormat
			}
			if body != "stored" && body != "plain" && body != "redacted" {
				return errExportBody
			}
			return a.read(&r, args[0], func(d *inspect.Dir) error {
				began := time.Now()
				x := exporter{app: a, dir: d, chosen: &s, body: body, format: format, withRemoved: removed}
				defer a.seen(d, began)
				if listsMessages(format) {
					return x.list(cmd.Context(), cmd.Flags().Changed("body"))
				}
				return x.run(cmd.Context())
			})
		},
	}
	r.flags(cmd)
	s.flags(cmd)
	cmd.Flags().StringVar(&body, "body", "stored", "form of the bodies: stored, plain (decompressed) or redacted (size and hash)")
	cmd.Flags().StringVar(&format, "format", "lines", "lines (JSON) or raw (the records' bytes) for import; csv (for a spreadsheet) or body (the decoded bodies alone)")
	cmd.Flags().BoolVar(&removed, "removed", false, "also write trimmed messages and those of deleted topics, while the log has them")
	return cmd
}

// list writes the messages as CSV or as bare bodies.
func (x *exporter) list(ctx context.Context, hasBodyFlag bool) error {
	form := ""
	if hasBodyFlag {
		form = strings.Replace(x.body, "stored", "text", 1)
	}
	p, err := x.formatted(x.dir, x.format, form, &x.chosen.where.decoding)
	if err != nil {
		return err
	}
	defer p.warn()
	defer x.reportRemoved()
	x.chosen.printer = p
	return x.chosen.each(ctx, x.app, x.dir, func(r *inspect.LogRecord, batch inspect.Batch) error {
		if r.Damaged != "" {
			return errLeftOut
		}
		if _, removed := p.removals.RemovalOf(&r.Record); removed && !x.withRemoved {
			x.leftOut++
			return errLeftOut
		}
		return x.chosen.print(r, batch)
	})
}

// timerStates reads the log from a physical offset on, to tell the waiting timers from the finished ones.
func (a *app) timerStates(ctx context.Context, d *inspect.Dir, from int64) func(*commitlog.Record) transfer.TimerState {
	finished, err := d.FinishedTimers(ctx, from)
	if err != nil && ctx.Err() == nil {
		a.trouble(fmt.Errorf("finished timers are not marked, so an import may deliver them again: %w", err))
	}
	return func(r *commitlog.Record) transfer.TimerState {
		switch {
		case err != nil:
			return ""
		case finished(r):
			return transfer.TimerFinished
		}
		return transfer.TimerWaiting
	}
}

// isBookkeeping reports whether a record is a head, a note or a mark of work queues. Those hold offsets, which are wrong in another store.
func isBookkeeping(r *inspect.LogRecord) bool {
	return systopic.Added(string(r.Topic)) && !catalog.Is(&r.Record)
}

// exportRecord writes one record, unless it is a head or a note. Only a line can mark a timer as finished.
func (a *app) exportRecord(r *inspect.LogRecord, body, format string, marks transfer.Marks) error {
	if isBookkeeping(r) {
		return nil
	}
	b := r.AppendTo(nil)
	if marks.Archive = r.Archive; r.Archive != "" {
		if _, _, signed := commitlog.PropertyCRC(b); signed { // it covers the physical offset
			b = commitlog.AppendPropertyCRC(b[:len(b)-commitlog.PropertyCRCSize])
		}
	}
	switch body {
	case "plain":
		plain, err := inspect.PlainBody(&r.Record)
		if err != nil {
			a.missing(fmt.Errorf("record at %s, exported as stored: %w", placeOf(&r.Record), err))
			break
		}
		b = inspect.WithPlainBody(&r.Record, plain)
	case "redacted":
		if topic := string(r.Topic); topic != systopic.Op && topic != systopic.RocksDBOp { // their bodies end transactions
			b = inspect.WithPlainBody(&r.Record, inspect.RedactedBody(r.Body))
		}
	}
	return a.exportBytes(&r.Record, b, format, marks)
}

// exportBytes writes b, the exported form of r.
func (a *app) exportBytes(r *commitlog.Record, b []byte, format string, marks transfer.Marks) error {
	if format == "raw" {
		_, err := a.out.Write(b)
		return err
	}
	line := transfer.NewLine(r, b)
	line.Marks = marks
	// Only ASCII survives every shell and editor. A tag garbled by a code page would look like an edit to import.
	return a.writeJSON(a.out, line, func(rune) bool { return false })
}
