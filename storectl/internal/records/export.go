package records

import (
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// ExportWriter returns a writer to standard output, in the format "lines" or "raw".
func ExportWriter(a *cli.App, body, format string) *transfer.Writer {
	// Only ASCII survives every shell and editor. A tag garbled by a code page would look like an edit to import.
	w := &transfer.Writer{Body: body, Warn: a.Missing, Line: func(l transfer.Line) error { return a.ASCIILine(exportLine{l}) }}
	if format == "raw" {
		w.Raw = a.Out
	}
	return w
}

// exportLine is a line of an export as a JSON row.
type exportLine struct{ transfer.Line }

// ExactBytes implements [cli.UserData].
func (exportLine) ExactBytes() string { return `the field "record" keeps them for import` }
