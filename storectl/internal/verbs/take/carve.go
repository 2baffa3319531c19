package take

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/carve"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

var errNothingCarved = errors.New("no record found")

// carvedRow is a carved record in JSON.
type carvedRow struct {
	Image       string `json:"image"`       // the file it was found in
	ImageOffset int64  `json:"imageOffset"` // bytes from that file's start
	records.Row
}

func carveVerb(a *cli.App) *cobra.Command {
	var o carve.Options
	var topics flags.Several[string]
	var body, export string
	cmd := &cobra.Command{
		Use:   "carve FILE…",
		Short: "Recover messages from damaged files and disk images",
		Long: `Search any file for records: damaged segments, a disk image, or a disk with deleted files. A record
counts if its magic code, lengths and body CRC are valid. AT is its position in FILE, and OFFSET is
its original physical offset. FILE is not changed.

--export writes the records in a format that "storectl import" reads. --damaged also lists records
with a wrong checksum; those are never exported.

The exit status is 1 if no record was found, or if some were damaged.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if export != "" && export != "lines" && export != "raw" {
				return errExportFormat
			}
			p, err := records.NewTable(a, nil, body, cli.Right("AT", 12))
			if err != nil {
				return err
			}
			defer p.Warn()
			c := &carving{app: a, table: p, o: o, topics: topics.OrZero()}
			if export != "" {
				c.export = records.ExportWriter(a, "stored", export)
			}
			for _, name := range args {
				if err := c.file(cmd, name); err != nil {
					if cmd.Context().Err() != nil {
						return errors.Join(c.printTotals(), err)
					}
					a.Trouble(err)
				}
			}
			return c.printTotals()
		},
	}
	f := cmd.Flags()
	flags.AddSeveral(cmd, &topics, "topic", "only records of this topic")
	f.StringVar(&export, "export", "", "write the records for import: lines or raw")
	f.BoolVar(&o.Damaged, "damaged", false, "also list records with a wrong checksum")
	f.Int64Var(&o.MaxRecord, "max-record", 16<<20, "largest record in bytes")
	records.AddBodyFlag(cmd, &body)
	return cmd
}

// carving holds the state of a search through several files.
type carving struct {
	app    *cli.App
	table  *records.Printer
	o      carve.Options
	topics []string         // "" means any
	export *transfer.Writer // nil without --export
	total  carve.Stats
	span   batchlog.Span // of the latest head
}

func (c *carving) file(cmd *cobra.Command, name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only

	if info, err := f.Stat(); err == nil && info.IsDir() { // seeking in a directory does not fail everywhere
		return fmt.Errorf("%s is a directory", name)
	}
	// Stat does not report the size of a block device.
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	bar := c.app.Progress()
	stats := &carve.Stats{}
	o := c.o
	o.Stats, o.Progress = stats, func(done int64) { bar.Update(done, size) }
	for r, err := range carve.Records(cmd.Context(), name, f, size, o) {
		bar.Clear()
		if err != nil {
			return err
		}
		batch := c.batchOf(&r)
		if !slices.Contains(c.topics, "") && !slices.Contains(c.topics, names.Parse(string(r.Topic))) {
			continue
		}
		if err := c.print(&r, batch); err != nil {
			return err
		}
	}
	bar.Clear()
	c.total.Bytes += stats.Bytes
	c.total.Records += stats.Records
	c.total.Damaged += stats.Damaged
	c.total.Nearly += stats.Nearly
	return nil
}

// BatchOf returns the batch of the next record. Loose files do not show whether a batch is whole, so it has no state.
func (c *carving) batchOf(r *carve.Carved) read.Batch {
	if span, ok := batchlog.Begin(&r.Record); ok {
		c.span = span
	} else if !c.span.Add(&r.Record) {
		return read.Batch{}
	}
	return read.Batch{Start: c.span.Start, Records: c.span.Records}
}

func (c *carving) print(r *carve.Carved, batch read.Batch) error {
	rec := read.LogRecord{Record: r.Record, Damaged: r.Damaged}
	switch {
	case c.export != nil && r.Damaged != "":
		return nil
	case c.export != nil:
		return c.export.Write(&rec, transfer.Marks{})
	case c.app.JSON:
		return c.app.Line(carvedRow{r.File, r.Offset, c.table.Row(&rec, batch)})
	}
	return c.table.PrintCells(&rec, batch, r.Offset)
}

// printTotals prints the totals.
func (c *carving) printTotals() error {
	a, t := c.app, c.total
	if t.Records == 0 {
		a.Missing(errNothingCarved)
	}
	if t.Damaged > 0 {
		a.Raise(cli.StatusFindings)
	}
	if a.JSON {
		a.RemarkJSON(struct {
			Carved carve.Stats `json:"carved"`
		}{t})
		return nil
	}
	fmt.Fprintf(a.Err, "%d bytes searched: %d records, %d damaged, %d false matches\n", t.Bytes, t.Records, t.Damaged, t.Nearly)
	return nil
}
