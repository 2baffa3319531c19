package take

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

var (
	errExportBody   = errors.New("--body must be stored, plain or redacted")
	errExportFormat = errors.New("--format must be lines, raw, csv or body")
)

const exportHelp = `Write the records of the commit log as JSON lines for "storectl import". Each line holds the whole
record in base64. It also shows the topic, queue, offsets, store time, tags and keys as plain
fields. --format raw writes only the records' bytes. Damaged records are skipped and reported as
findings. Of an atomic batch, only the messages are written, and none if it is unfinished.
The line of a delivered or cancelled timer has "timer":"finished", and that of a delivered delayed
message "delay":"finished". After an import they do not arrive again.

--state adds topics with their policies, consumer groups with their offsets and open jobs, and the
ends of queues. Consumers then continue in the imported store where they were. It needs the whole
store as lines, so it cannot be combined with a filter, --cursor, --removed or another format.

Messages that only a compaction log or tiered storage has come first, with "physicalOffset":-1.

Trimmed messages and those of deleted topics are left out, unless you add --removed. Values and
removals travel as records of the topic rmq_sys_CATALOG.

--body plain decompresses bodies. --body redacted replaces each body with "redacted: SIZE bytes,
xxh64 HASH", except for the broker's own marks that end transactions. Both update the lengths and
CRCs and keep the properties.

--format csv and --format body decode the bodies for people and other tools. import cannot read them.

To resume, repeat the command with the same --cursor FILE, and append to the same output with >> or
--append. That also works after a kill or a full disk. In PowerShell, use --append. Through a pipe or
into another file, all records of a killed run come again.

` + stores.AskingHelp

func exportVerb(a *cli.App) *cobra.Command {
	var r stores.Asking
	s := records.Selection{MessagesOnly: true}
	var body, format, appendTo string
	var removed, state bool
	var selecting []string // the flags that change which records are written
	cmd := &cobra.Command{
		Use:   "export DIR|URL",
		Short: "Write records in a lossless format that import reads",
		Long:  exportHelp,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.Prepare(a); err != nil {
				return err
			}
			if format != "lines" && format != "raw" && !records.ListsMessages(format) {
				return errExportFormat
			}
			if body != "stored" && body != "plain" && body != "redacted" {
				return errExportBody
			}
			if state {
				if err := checkStateFlags(cmd, selecting, body, format); err != nil {
					return err
				}
			}
			write := s.Resuming(a, format, func(d *read.Dir) error {
				began := time.Now()
				x := exporting{app: a, dir: d, chosen: &s, body: body, format: format, withRemoved: removed}
				defer stores.PrintReadTime(a, d, began)
				if records.ListsMessages(format) {
					return x.list(cmd.Context(), cmd.Flags().Changed("body"))
				}
				if state {
					return x.runWithState(cmd.Context())
				}
				return x.run(cmd.Context())
			})
			return cli.AppendOutput(a, appendTo, func() error { return stores.Ask(a, &r, args[0], write) })
		},
	}
	s.AddTo(cmd)
	cmd.Flags().BoolVar(&removed, "removed", false, "also write trimmed messages and those of deleted topics, while the log has them")
	cmd.Flags().VisitAll(func(f *pflag.Flag) { selecting = append(selecting, f.Name) })
	r.AddTo(cmd)
	cmd.Flags().StringVar(&appendTo, "append", "", "append to this file instead of writing to standard output")
	cmd.Flags().StringVar(&body, "body", "stored", "form of the bodies: stored, plain (decompressed) or redacted (size and hash)")
	cmd.Flags().StringVar(&format, "format", "lines", "lines (JSON) or raw (the records' bytes) for import; csv (for a spreadsheet) or body (the decoded bodies alone)")
	cmd.Flags().BoolVar(&state, "state", false, "also write topics, policies, consumer groups, their offsets and open jobs, and the ends of queues")
	return cmd
}

// checkStateFlags refuses the flags that leave out records or bodies. The offsets of a group would pass jobs that the export lacks.
func checkStateFlags(cmd *cobra.Command, selecting []string, body, format string) error {
	wrong := ""
	if i := slices.IndexFunc(selecting, cmd.Flags().Changed); i >= 0 {
		wrong = selecting[i]
	} else if format != "lines" {
		wrong = "format " + format
	} else if body == "redacted" {
		wrong = "body " + body
	} else {
		return nil
	}
	return fmt.Errorf("--state describes the whole store, so it cannot be used with --%s: leave one of them out", wrong)
}

// exporting is one run of export.
type exporting struct {
	app          *cli.App
	dir          *read.Dir
	chosen       *records.Selection
	body, format string
	withRemoved  bool
}

// run writes the records for import, and names what the export lacks.
func (x *exporting) run(ctx context.Context) error {
	a, s := x.app, x.chosen
	removals := stores.Catalog(ctx, a, x.dir)
	s.HasCatalog = removals.Last.Next > 0
	e := transfer.NewExporter(x.dir, removals, records.ExportWriter(a, x.body, x.format), transfer.ExportOptions{
		Filter: s.Filter, Topics: s.Topics, Range: s.Range, Incremental: s.Cursor != "", WithRemoved: x.withRemoved, Trouble: a.Trouble,
	})
	defer e.Close()
	if err := e.Begin(ctx); err != nil {
		return err
	}
	err := s.Each(ctx, a, x.dir, func(r *read.LogRecord, _ read.Batch) error {
		err := e.Write(ctx, r)
		if err != nil && errors.Is(err, ctx.Err()) {
			return s.Cursor.Resumable(err)
		}
		return err
	})
	if err == nil {
		x.reportOmissions(e.Omissions())
	}
	return err
}

// runWithState writes the whole store with its state.
func (x *exporting) runWithState(ctx context.Context) error {
	a := x.app
	stores.ReportOmitted(ctx, a, x.dir, &x.chosen.Queues, 0, 0)
	w := records.ExportWriter(a, x.body, x.format)
	w.State = func(l transfer.StateLine) error { return a.ASCIILine(stateLine{l}) }
	lacks, err := transfer.Export(ctx, x.dir, w, a.Finding)
	if err == nil {
		x.reportOmissions(lacks)
	}
	return err
}

func (x *exporting) reportOmissions(lacks transfer.Omissions) {
	a := x.app
	x.reportRemoved(lacks.Removed)
	if topics := strings.Join(lacks.Compacted, ", "); topics != "" && x.format == "raw" {
		a.Remark("--format raw does not mark compacted topics, so import makes them ordinary: " + topics)
	} else if topics != "" {
		a.Remark("compacted topics without a line, whose policy import does not set (--state exports it): " + topics)
	}
	if keys := lacks.Values; len(keys) > 0 {
		a.Remark(fmt.Sprintf(`values that were left out: %d, such as "%s" (they are the bodies in the topic %s)`, len(keys), keys[0], names.CatalogTopic))
	}
}

func (x *exporting) reportRemoved(n int64) {
	x.app.RemarkCount(n, "trimmed or deleted messages that were left out: %d (--removed exports them)")
}

// list writes the messages as CSV or as bare bodies.
func (x *exporting) list(ctx context.Context, hasBodyFlag bool) error {
	form := ""
	if hasBodyFlag {
		form = strings.Replace(x.body, "stored", "text", 1)
	}
	p, err := x.chosen.NewPrinter(x.app, x.dir, x.format, form)
	if err != nil {
		return err
	}
	defer p.Warn()
	var leftOut int64
	defer func() { x.reportRemoved(leftOut) }()
	return x.chosen.Each(ctx, x.app, x.dir, func(r *read.LogRecord, batch read.Batch) error {
		if r.Damaged != "" {
			return transfer.ErrLeftOut
		}
		if transfer.IsGone(p.Removals.RemovalOf, &r.Record, x.chosen.Topics) && !x.withRemoved {
			leftOut++
			return transfer.ErrLeftOut
		}
		return x.chosen.Print(r, batch)
	})
}

// stateLine is a line of state as a JSON row.
type stateLine struct{ transfer.StateLine }

// ExactBytes implements [cli.UserData].
func (stateLine) ExactBytes() string { return "compare the names in the settings after the import" }
