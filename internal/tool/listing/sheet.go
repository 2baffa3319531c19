package listing

import (
	"bytes"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxCell limits a cell, in UTF-16 units. It leaves room for CutMark within Excel's limit of 32767.
const MaxCell = 32750

// CutMark ends a cell that was too long.
const CutMark = "…(cut)"

// maxDigits is the length from which a spreadsheet shows a number with an exponent, and saves it rounded.
const maxDigits = 12

// Sheet writes CSV that a spreadsheet opens without running formulas or rounding ids: UTF-8, with a byte order mark and CRLF.
type Sheet struct {
	Cut int64 // counts the cells that were too long

	to  io.Writer
	row []byte
}

// NewSheet writes the heading.
func NewSheet(to io.Writer, heads ...string) (*Sheet, error) {
	w := &Sheet{to: to, row: []byte("\ufeff")}
	for _, head := range heads {
		w.Text([]byte(head))
	}
	return w, w.EndRow()
}

// Number adds a cell to calculate with.
func (w *Sheet) Number(n int64) { w.row = append(strconv.AppendInt(w.row, n, 10), ',') }

// Text adds a cell. It puts an apostrophe before text that a spreadsheet would change, and before an apostrophe, so that a
// program can always remove the first one. Control characters and invalid bytes become \xNN.
func (w *Sheet) Text(b []byte) {
	quoted := bytes.ContainsAny(b, "\",;\t\r\n")
	if quoted {
		w.row = append(w.row, '"')
	}
	if needsGuard(b) {
		w.row = append(w.row, '\'')
	}
	for units := 0; len(b) > 0 && units < MaxCell; {
		r, size := utf8.DecodeRune(b)
		switch {
		case r == utf8.RuneError && size == 1, unicode.IsControl(r) && r != '\t' && r != '\r' && r != '\n':
			const digits = "0123456789abcdef"
			w.row, size, units = append(w.row, '\\', 'x', digits[b[0]>>4], digits[b[0]&15]), 1, units+3
		case r == '"':
			w.row = append(w.row, '"', '"')
		default:
			w.row = utf8.AppendRune(w.row, r)
		}
		b, units = b[size:], units+utf16.RuneLen(r)
	}
	if len(b) > 0 {
		w.row = append(w.row, CutMark...)
		w.Cut++
	}
	if quoted {
		w.row = append(w.row, '"')
	}
	w.row = append(w.row, ',')
}

// EndRow writes the cells that were added.
func (w *Sheet) EndRow() error {
	w.row = append(bytes.TrimSuffix(w.row, []byte(",")), '\r', '\n')
	_, err := w.to.Write(w.row)
	w.row = w.row[:0]
	return err
}

// needsGuard reports whether a spreadsheet would take b for a formula, a date, or a number that it writes differently.
func needsGuard(b []byte) bool {
	b = bytes.TrimSpace(b)
	if first, _ := utf8.DecodeRune(b); strings.ContainsRune("=+-@'＝＋－＠", first) {
		return true
	}
	const digits = "0123456789"
	rest := bytes.TrimLeft(b, digits)
	switch {
	case len(rest) == len(b): // accountants write -5 as (5)
		return bytes.HasPrefix(b, []byte("(")) && string(bytes.TrimLeft(b[1:], digits+".,")) == ")"
	case len(rest) == 0:
		leadingZero := len(b) > 1 && b[0] == '0'
		return leadingZero || len(b) >= maxDigits
	case rest[0] == '.':
		losesDigits := len(b) > maxDigits || b[len(b)-1] == '0'
		return losesDigits && len(bytes.TrimLeft(rest[1:], digits)) == 0
	}
	return len(bytes.TrimLeft(rest, digits+"eE+-/:")) == 0
}
