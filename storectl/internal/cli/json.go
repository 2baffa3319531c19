package cli

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"io"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Line prints v as one line of JSON on standard output.
func (a *App) Line(v any) error { return a.writeJSON(a.Out, v, unicode.IsPrint) }

// ASCIILine is like [App.Line], but escapes every character that is not ASCII.
func (a *App) ASCIILine(v any) error { return a.writeJSON(a.Out, v, func(rune) bool { return false }) }

// RemarkJSON prints v as one line of JSON on standard error.
func (a *App) RemarkJSON(v any) {
	_ = a.writeJSON(a.Err, v, unicode.IsPrint) // there is nowhere left to report an error
}

// writeJSON writes v as one line. It escapes each character from U+007F up unless keep accepts it.
func (a *App) writeJSON(w io.Writer, v any, keep func(rune) bool) error {
	text, err := jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
	if err != nil {
		return err
	}
	_, err = w.Write(append(escape(showNamesInJSON(v, text), keep), '\n'))
	if hasReplacement(v, text) {
		a.notUTF8.Do(func() {
			a.Remark("some text is not UTF-8, and JSON shows U+FFFD for those bytes; " + exactBytesHint(v))
		})
	}
	return err
}

// escape rewrites characters of JSON text as \uXXXX. Package json leaves DEL, C1 controls and direction overrides
// raw, and terminals act on them.
func escape(text []byte, keep func(rune) bool) []byte {
	if !slices.ContainsFunc(text, func(c byte) bool { return c >= unicode.MaxASCII }) {
		return text
	}
	escaped := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r < unicode.MaxASCII || keep(r) {
			escaped = utf8.AppendRune(escaped, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}

// UserData marks a JSON row that holds users' data. Other rows are searched for escaped names of topics and groups. This one is
// printed as it is, so it must already show the original names.
type UserData interface {
	// ExactBytes tells the user which fields keep the bytes that are not UTF-8. With "", the user is sent to the table.
	ExactBytes() string
}

// exactBytesHint says where to find the bytes that the JSON text of v has lost.
func exactBytesHint(v any) string {
	if row, ok := v.(UserData); ok && row.ExactBytes() != "" {
		return row.ExactBytes()
	}
	return `without --json they appear as \xNN`
}

// hasReplacement reports whether package json has replaced an invalid byte of v with U+FFFD, when it wrote text.
// A strict encoder tells that from a real U+FFFD.
func hasReplacement(v any, text []byte) bool {
	if !bytes.Contains(text, []byte("\ufffd")) {
		return false
	}
	return jsonv2.MarshalWrite(io.Discard, v, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false)) != nil
}

// showNamesInJSON puts the original names into the JSON text of v.
func showNamesInJSON(v any, text []byte) []byte {
	if _, ok := v.(UserData); ok {
		return text
	}
	return []byte(names.ReplaceAll(string(text), func(stored string) string {
		quoted := strconv.Quote(names.Show(stored)) // Go and JSON quote printable text alike
		return quoted[1 : len(quoted)-1]
	}))
}
