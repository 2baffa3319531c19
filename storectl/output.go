package main

import (
	"bytes"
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

	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/internal/transfer"
)

// line prints v as one line of JSON on standard output.
func (a *app) line(v any) error { return a.writeJSON(a.out, v, unicode.IsPrint) }

// note prints v as one line of JSON on standard error.
func (a *app) note(v any) {
	_ = a.writeJSON(a.errOut, v, unicode.IsPrint) // there is nowhere left to report an error
}

// writeJSON writes v as one line. It escapes each character from U+007F up unless keep accepts it.
func (a *app) writeJSON(w io.Writer, v any, keep func(rune) bool) error {
	escaper := &jsonEscaper{w: w, value: v, keep: keep}
	e := json.NewEncoder(escaper)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	if escaper.replaced {
		a.notUTF8.Do(func() {
			a.remark("some text is not UTF-8, and JSON shows U+FFFD for those bytes; " + exactBytesHint(v))
		})
	}
	return err
}

// exactBytesHint says where to find the bytes that the JSON text of v has lost.
func exactBytesHint(v any) string {
	switch v.(type) {
	case recordRow, carvedRow:
		return "bodyBase64, propertiesBase64 and topicBase64 keep them, and --body plain-base64 encodes every body"
	case consumed:
		return "propertiesBase64 keeps them"
	case transfer.Line:
		return `the field "record" keeps them for import`
	}
	return `without --json they appear as \xNN`
}

// unlessUTF8 returns b, or nil if a JSON string can hold it.
func unlessUTF8(b []byte) []byte {
	if utf8.Valid(b) {
		return nil
	}
	return b
}

// hasReplacement reports whether package json has replaced an invalid byte. It writes an escape only for those, and leaves
// a real U+FFFD as it is.
func hasReplacement(text []byte) bool {
	for {
		_, escape, _ := bytes.Cut(text, []byte(`\`))
		if len(escape) == 0 || bytes.HasPrefix(escape, []byte("ufffd")) {
			return len(escape) > 0
		}
		text = escape[1:]
	}
}

// jsonEscaper rewrites characters of JSON text as \uXXXX. Package json leaves DEL, C1 controls and direction overrides
// raw, and terminals act on them.
type jsonEscaper struct {
	w        io.Writer
	value    any
	keep     func(rune) bool
	replaced bool // the value had bytes that are not UTF-8
}

// Write implements io.Writer. The text must consist of whole characters.
func (e *jsonEscaper) Write(text []byte) (int, error) {
	size := len(text)
	text = showNamesInJSON(e.value, text)
	e.replaced = e.replaced || hasReplacement(text)
	if !slices.ContainsFunc(text, func(c byte) bool { return c >= unicode.MaxASCII }) {
		_, err := e.w.Write(text)
		return size, err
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
	return size, nil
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

// mayHoldNames reports false for users' data, which is printed as it is.
func (c column) mayHoldNames() bool {
	return !slices.Contains([]string{"BODY", "TAG", "KEYS", "KEY", "VALUE"}, c.head)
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
		text := fmt.Sprint(cell)
		if t.columns[i].mayHoldNames() {
			text = naming.ShowAll(text)
		}
		text = cellText(text)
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

// cellText is like escapeControls, but always doubles backslashes. A line break then differs from the two characters \n.
func cellText(s string) string {
	if escaped := escapeControls(s); escaped != s {
		return escaped
	}
	return strings.ReplaceAll(s, `\`, `\\`)
}

// printable prepares a sentence for a terminal, with the original names of topics and groups.
func printable(s string) string { return escapeControls(naming.ShowAll(s)) }

// escapeControls returns s, escaped as in a Go string if it has characters that a terminal could act on.
func escapeControls(s string) string {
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
