package records

import (
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// PendingPrinter prints pending messages in the formats of a [Printer].
type PendingPrinter struct{ *Printer }

// NewPendingPrinter is [NewPrinter] for pending messages.
func NewPendingPrinter(a *cli.App, dir *read.Dir, format, form string, d *flags.Decoding) (*PendingPrinter, error) {
	form, err := chooseFormat(a, format, form, d)
	if err != nil {
		return nil, err
	}
	p, err := NewTable(a, nil, form) // no pending message is removed, so the catalog is not needed
	if err != nil {
		return nil, err
	}
	columns := []cli.Column{
		cli.Left("KIND", 14), cli.Left("DUE", 24), cli.Left("TOPIC", 20), cli.Left("GROUP", 20), cli.Right("OFFSET", 12),
		cli.Right("ATTEMPTS", 8), cli.Left("KEYS", 20), cli.Left("ERROR", 20),
	}
	p.Dir = dir
	return &PendingPrinter{p}, p.begin(format, d, columns, listing.PendingHeads())
}

// PrintItem prints a pending message in the chosen format.
func (p *PendingPrinter) PrintItem(it *pending.Item) error {
	switch {
	case p.format == "body":
		return p.printBody(&it.Record)
	case p.format == "csv":
		if err := p.AddPendingCells(p.sheet, it); err != nil {
			return err
		}
		return p.sheet.EndRow()
	case p.app.JSON:
		return p.app.Line(p.PendingRow(it))
	}
	var attempts any = it.Attempts
	if it.Kind == pending.Timer || it.Kind == pending.Delay {
		attempts = ""
	}
	cells := []any{it.Label(), cli.Clock(it.Due), it.Topic, it.Group, OffsetCell(&it.Record), attempts, strings.Join(it.Keys, " "), it.LastError}
	return p.table.Row(nil, p.withContent(cells, new(listing.AsSent(it)))...)
}

// GroupsHint is the remark for a --group that matches no pending message.
const GroupsHint = `check the spelling of --group: "storectl pending DIR" shows the groups that have pending messages`
