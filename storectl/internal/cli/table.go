package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
)

// Table prints rows as JSON lines, or as fixed-width columns under a heading. It does not buffer rows, so a cell that
// is too wide shifts the rest of its row.
type Table struct {
	app     *App
	columns []Column
	begun   bool
}

// Column has a heading and a width.
type Column struct {
	heading string
	width   int
	right   bool
}

// Left returns a column whose cells are aligned to the left.
func Left(head string, width int) Column { return Column{heading: head, width: width} }

// Right returns a column whose cells are aligned to the right.
func Right(head string, width int) Column { return Column{heading: head, width: width, right: true} }

// mayHoldNames reports false for users' data, which is printed as it is.
func (c Column) mayHoldNames() bool {
	return !slices.Contains([]string{"BODY", "TAG", "KEYS", "KEY", "VALUE"}, c.heading)
}

// Table begins a table. Its heading is printed with the first row.
func (a *App) Table(columns ...Column) *Table { return &Table{app: a, columns: columns} }

// Row prints v with --json, and the cells otherwise.
func (t *Table) Row(v any, cells ...any) error {
	if t.app.JSON {
		return t.app.Line(v)
	}
	if !t.begun {
		t.begun = true
		heads := make([]any, len(t.columns))
		for i, c := range t.columns {
			heads[i] = c.heading
		}
		if err := t.print(heads); err != nil {
			return err
		}
	}
	return t.print(cells)
}

// Add is [Table.Row] for a list that is already in memory, where stopping early gains nothing. [App.Finish] returns its error.
func (t *Table) Add(v any, cells ...any) {
	t.app.unprinted = cmp.Or(t.app.unprinted, t.Row(v, cells...))
}

func (t *Table) print(cells []any) error {
	var b strings.Builder
	for i, cell := range cells {
		text := fmt.Sprint(cell)
		if t.columns[i].mayHoldNames() {
			text = names.ShowAll(text)
		}
		text = t.columns[i].escape(text)
		if i > 0 {
			b.WriteByte(' ')
		}
		pad := strings.Repeat(" ", max(0, t.columns[i].width-utf8.RuneCountInString(text)))
		if t.columns[i].right {
			text, pad = pad, text
		}
		b.WriteString(text + pad)
	}
	_, err := fmt.Fprintln(t.app.Out, strings.TrimRight(b.String(), " "))
	return err
}

// escape is like EscapeControls, but always doubles backslashes. A line break then differs from the two characters \n.
func (c Column) escape(s string) string {
	if strings.EqualFold(c.heading, "BODY") && body.NeedsCharset([]byte(s)) {
		return string(body.EscapeForeign([]byte(s)))
	}
	if escaped := names.EscapeControls(s); escaped != s {
		return escaped
	}
	return strings.ReplaceAll(s, `\`, `\\`)
}
