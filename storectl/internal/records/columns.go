package records

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

// chooseColumns compiles --column, if the verb has it.
func (p *Printer) chooseColumns(d *flags.Decoding) (err error) {
	var lists []string
	if flag := p.app.Verb.Flag("column"); flag != nil {
		if value, ok := flag.Value.(pflag.SliceValue); ok {
			lists = value.GetSlice()
		}
	}
	if len(lists) > 0 && p.format == "body" {
		return errors.New("--format body prints no columns: leave out --column, or choose table, json or csv")
	}
	if p.Columns, err = where.CompileColumns(lists, d.Decoder); err != nil {
		return fmt.Errorf("--column: %w", err)
	}
	return nil
}

// makeTable sets the columns of the table: the given ones, those of --column, and the body.
func (p *Printer) makeTable(columns []cli.Column) {
	for _, name := range p.Columns.Names() {
		columns = append(columns, cli.Left(name, max(len(name), 12)))
	}
	if p.BodyForm != "" {
		columns = append(columns, cli.Left("BODY", 0))
	}
	p.table = p.app.Table(columns...)
}

// withContent appends the cells of --column and the body.
func (p *Printer) withContent(cells []any, r *read.LogRecord) []any {
	for _, cell := range p.Columns.Of(&r.Record) {
		cells = append(cells, string(cell.Text))
	}
	if p.BodyForm != "" {
		cells = append(cells, string(p.Body(r)))
	}
	return cells
}
