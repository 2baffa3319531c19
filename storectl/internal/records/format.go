package records

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// AddFormatFlag adds --format.
func AddFormatFlag(cmd *cobra.Command, format *string) {
	cmd.Flags().StringVar(format, "format", "table", "table, json (as --json), csv (for a spreadsheet) or body (the decoded bodies alone)")
}

// AddPrintFlags adds --body, --format and --column. The verb's printer reads the last one itself.
func AddPrintFlags(cmd *cobra.Command, body, format *string) {
	AddBodyFlag(cmd, body)
	AddFormatFlag(cmd, format)
	cmd.Flags().StringArray("column", nil, "also print these fields or expressions of --where, such as body.amount,body.user.name; may be given more than once")
}

// ListsMessages reports whether a format shows what producers sent, instead of the records that hold it.
func ListsMessages(format string) bool { return format == "csv" || format == "body" }

// chooseFormat checks --format, and returns the form of the bodies that follows from --body and the other flags.
func chooseFormat(a *cli.App, format, form string, d *flags.Decoding) (string, error) {
	switch {
	case format == "json":
		a.JSON = true
	case format == "table":
	case !ListsMessages(format):
		return "", fmt.Errorf("--format %s: must be table, json, csv or body", format)
	case a.JSON:
		return "", fmt.Errorf("--format %s and --json ask for different outputs: leave one out", format)
	default:
		form = cmp.Or(form, "decoded")
	}
	hasDecodingFlags := d.Options != (body.Options{})
	wantsText := form == "" || form == "text" || form == "plain"
	if hasDecodingFlags && wantsText {
		form = "decoded"
	}
	return form, nil
}

// NewPrinter is [NewTable] for a verb with --format. The caller ends with [Printer.Warn].
func NewPrinter(a *cli.App, dir *read.Dir, format, form string, d *flags.Decoding) (*Printer, error) {
	form, err := chooseFormat(a, format, form, d)
	if err != nil {
		return nil, err
	}
	p, err := NewTable(a, dir, form)
	if err != nil {
		return nil, err
	}
	return p, p.begin(format, d, recordColumns(), listing.Heads())
}

// begin sets the format, and the leading columns of a table and of CSV.
func (p *Printer) begin(format string, d *flags.Decoding, columns []cli.Column, heads []string) (err error) {
	p.format, p.Bodies = format, d.Decoder.NewReader()
	if err := p.chooseColumns(d); err != nil {
		return err
	}
	p.makeTable(columns)
	if format == "csv" {
		p.sheet, err = listing.NewSheet(p.app.Out, append(heads, p.Columns.Names()...)...)
	}
	return err
}

// Unpacks reports whether the messages in a batch of 5.x are printed one by one.
func (p *Printer) Unpacks() bool { return ListsMessages(p.format) || p.BodyForm == "decoded" }

// PrintAll prints several messages of the same atomic batch, or of none.
func (p *Printer) PrintAll(messages []read.LogRecord, batch read.Batch) error {
	for i := range messages {
		if err := p.Print(&messages[i], batch); err != nil {
			return err
		}
	}
	return nil
}

// printBody writes a body and a line feed. It escapes the body only for a terminal.
func (p *Printer) printBody(r *read.LogRecord) error {
	b := p.Body(r)
	if p.app.OutTerminal {
		lines := strings.Split(string(body.EscapeForeign(b)), "\n")
		for i := range lines {
			lines[i] = names.EscapeControls(lines[i])
		}
		b = []byte(strings.Join(lines, "\n"))
	}
	_, _ = p.app.Out.Write(b) // the writer repeats its error
	return p.app.Out.WriteByte('\n')
}

func (p *Printer) printCSV(r *read.LogRecord, batch read.Batch) error {
	if err := p.AddCells(p.sheet, r, batch); err != nil {
		return err
	}
	return p.sheet.EndRow()
}

// Warn reports what could not be printed as asked.
func (p *Printer) Warn() {
	p.app.Remarks(p.Columns.Warnings())
	if err := p.Undecoded(); err != nil {
		p.app.Missing(err)
	}
	p.app.RemarkCount(p.NotUTF8, "bodies that are not UTF-8 and are printed as bytes: %d; if they are text, name their character set with --charset")
	if p.sheet != nil && p.sheet.Cut > 0 {
		p.app.Remark(fmt.Sprintf("cells that are too long for a spreadsheet and end with %q: %d (--format body and --json cut nothing)", listing.CutMark, p.sheet.Cut))
	}
}
