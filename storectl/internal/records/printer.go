package records

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// Printer prints records of the commit log.
type Printer struct {
	listing.Lister
	app    *cli.App
	table  *cli.Table
	format string // the value of --format
	sheet  *listing.Sheet
}

// Row is a record in JSON.
type Row = listing.Row

var errBody = errors.New(`--body must be "text", "base64", "plain", "plain-base64", "decoded" or "redacted"`)

// AddBodyFlag adds --body.
func AddBodyFlag(cmd *cobra.Command, body *string) {
	cmd.Flags().StringVar(body, "body", "", "print bodies: text or base64 (as stored), plain or plain-base64 (decompressed), decoded (also gzip, charsets and protobuf), redacted (size and hash)")
}

// recordColumns returns the columns that a table of records always has.
func recordColumns() []cli.Column {
	return []cli.Column{
		cli.Right("OFFSET", 12), cli.Right("SIZE", 7), cli.Left("TOPIC", 24),
		cli.Right("QUEUE", 5), cli.Right("QOFFSET", 9), cli.Left("STORED", 24), cli.Left("TAG", 10), cli.Left("KEYS", 20), cli.Left("STATE", 8),
	}
}

// NewTable returns a printer for a verb without --format. form is the value of --body. d is nil for records from outside a store.
func NewTable(a *cli.App, d *read.Dir, form string, leading ...cli.Column) (*Printer, error) {
	switch form {
	case "", "text", "base64", "plain", "plain-base64", "decoded", "redacted":
	default:
		return nil, errBody
	}
	var removals *removal.Catalog
	if d != nil {
		removals = stores.Catalog(a.Verb.Context(), a, d)
	}
	l := listing.Lister{Dir: d, Removals: removals, BodyForm: form, Bodies: new(body.Decoder).NewReader(), Trouble: a.Missing}
	p := &Printer{app: a, Lister: l}
	p.makeTable(slices.Concat(leading, recordColumns()))
	return p, nil
}

// Print prints a record in the chosen format.
func (p *Printer) Print(r *read.LogRecord, batch read.Batch) error {
	switch {
	case p.format == "body":
		return p.printBody(r)
	case p.format == "csv":
		return p.printCSV(r, batch)
	case p.app.JSON:
		return p.table.Row(p.Row(r, batch))
	}
	return p.PrintCells(r, batch)
}

// PrintCells prints a record as a row of the table, after the cells of the leading columns.
func (p *Printer) PrintCells(r *read.LogRecord, batch read.Batch, leading ...any) error {
	cells := p.cells(r, batch)
	return p.table.Row(nil, slices.Insert(cells, 0, leading...)...)
}

// cells returns a record's table row.
func (p *Printer) cells(r *read.LogRecord, batch read.Batch) []any {
	properties := p.Properties(r)
	keys := properties[message.PropertyKeys]
	if keys == "" {
		keys = properties[message.PropertyUniqueKey]
	}
	cells := []any{
		OffsetCell(r), r.Size, string(r.Topic), r.QueueID, r.QueueOffset, cli.Clock(r.StoreTimestamp),
		properties[message.PropertyTags], keys, p.States(r, batch),
	}
	return p.withContent(cells, r)
}

// BatchOf returns the atomic batch of a record, and reports a read error.
func BatchOf(a *cli.App, batches *read.BatchFinder, r *read.LogRecord) read.Batch {
	batch, err := batches.Of(r)
	if err != nil {
		a.Trouble(err)
	}
	return batch
}

// OffsetCell returns a record's physical offset, or a dash if it has none.
func OffsetCell(r *read.LogRecord) any {
	if r.Archive != "" {
		return "-"
	}
	return r.PhysicalOffset
}
