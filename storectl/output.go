package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// line prints v as one line of JSON on standard output.
func (a *app) line(v any) error { return writeJSON(a.out, v, unicode.IsPrint) }

// note prints v as one line of JSON on standard error.
func (a *app) note(v any) {
	_ = writeJSON(a.errOut, v, unicode.IsPrint) // there is nowhere left to report an error
}

// writeJSON writes v as one line. It escapes each character from U+007F up unless keep accepts it.
func writeJSON(w io.Writer, v any, keep func(rune) bool) error {
	e := json.NewEncoder(jsonEscaper{w, keep})
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// jsonEscaper rewrites characters of JSON text as \uXXXX. Package json leaves DEL, C1 controls and direction overrides
// raw, and terminals act on them.
type jsonEscaper struct {
	w    io.Writer
	keep func(rune) bool
}

// Write implements io.Writer. The text must consist of whole characters.
func (e jsonEscaper) Write(text []byte) (int, error) {
	if !slices.ContainsFunc(text, func(c byte) bool { return c >= unicode.MaxASCII }) {
		return e.w.Write(text)
	}
	escaped := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r < unicode.MaxASCII || e.keep(r) {
			escaped = utf8.AppendRune(escaped, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	if _, err := e.w.Write(escaped); err != nil {
		return 0, err
	}
	return len(text), nil
}

// table prints rows as JSON lines, or as fixed-width columns under a heading. It does not buffer rows, so a cell that
// is too wide shifts the rest of its row.
type table struct {
	app     *app
	columns []column
	begun   bool
}

// column has a heading and a width. A negative width aligns the cells to the right.
type column struct {
	head  string
	width int
}

func (a *app) table(columns ...column) *table { return &table{app: a, columns: columns} }

// row prints v with --json, and the cells otherwise.
func (t *table) row(v any, cells ...any) error {
	if t.app.json {
		return t.app.line(v)
	}
	if !t.begun {
		t.begun = true
		heads := make([]any, len(t.columns))
		for i, c := range t.columns {
			heads[i] = c.head
		}
		if err := t.print(heads); err != nil {
			return err
		}
	}
	return t.print(cells)
}

func (t *table) print(cells []any) error {
	var b strings.Builder
	for i, cell := range cells {
		text := cellText(fmt.Sprint(cell))
		if i > 0 {
			b.WriteByte(' ')
		}
		pad := strings.Repeat(" ", max(0, max(t.columns[i].width, -t.columns[i].width)-utf8.RuneCountInString(text)))
		if t.columns[i].width < 0 {
			text, pad = pad, text
		}
		b.WriteString(text + pad)
	}
	_, err := fmt.Fprintln(t.app.out, strings.TrimRight(b.String(), " "))
	return err
}

// cellText is like printable, but always doubles backslashes. A line break then differs from the two characters \n.
func cellText(s string) string {
	if escaped := printable(s); escaped != s {
		return escaped
	}
	return strings.ReplaceAll(s, `\`, `\\`)
}

// printable returns s, escaped as in a Go string if it has characters that a terminal could act on.
func printable(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }) < 0 {
		return s
	}
	q := strconv.Quote(s)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}

// clock formats a time in ms as UTC.
func clock(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}
