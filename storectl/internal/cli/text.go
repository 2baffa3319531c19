package cli

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
)

// Labeled prints one line of a summary: a label, and a text in the column after it. A label such as "warning" or "lost" has a colour.
func (a *App) Labeled(label, format string, args ...any) {
	label = a.paintLead(a.OutTerminal, fmt.Sprintf("%-12s ", label))
	fmt.Fprintln(a.Out, label+Printable(fmt.Sprintf(format, args...)))
}

// Printable prepares a sentence for a terminal, with the original names of topics and groups.
func Printable(s string) string { return names.EscapeControls(names.ShowAll(s)) }

// Clock formats a time in ms as UTC.
func Clock(ms int64) string { return listing.Clock(ms) }
