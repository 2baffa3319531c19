package body

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/transform"
)

// findCharset returns a character set and its standard name.
func findCharset(name string) (encoding.Encoding, string, error) {
	label := strings.NewReplacer("cp936", "gbk", "cp950", "big5", "cp932", "shift_jis", "cp949", "euc-kr",
		"latin-1", "latin1", "utf16", "utf-16").Replace(strings.ToLower(name))
	e, err := htmlindex.Get(label)
	if err != nil || e == encoding.Replacement {
		return nil, "", fmt.Errorf("--charset %s: unknown character set; use a name such as gbk, gb18030, big5, shift_jis, euc-kr, latin1 or utf-16le", name)
	}
	label, err = htmlindex.Name(e)
	return e, label, err
}

// toUTF8 returns b as UTF-8 without a byte order mark, or false if b is not text. A mark outranks the character set.
func (r *Reader) toUTF8(b []byte) ([]byte, bool) {
	valid := utf8.Valid(b)
	if !valid || r.opts.charset != nil && r.opts.mayPassAsUTF8(b) {
		var err error
		r.text, _, err = transform.Append(r.converter, r.text[:0], b)
		if err == nil && utf8.Valid(r.text) && !bytes.Contains(r.text, []byte("\ufffd")) {
			return r.text, true
		}
	}
	return bytes.TrimPrefix(b, []byte("\ufeff")), valid
}

// IsUTF8 reports whether Decode takes a text for UTF-8.
func (r *Reader) IsUTF8(b []byte) bool {
	return utf8.Valid(b) && (r.opts.charset == nil || !r.opts.mayPassAsUTF8(b))
}

// mayPassAsUTF8 reports whether b, which is valid UTF-8, may be so by accident. A store often mixes character sets, so
// other UTF-8 stays as it is.
func (d *Decoder) mayPassAsUTF8(b []byte) bool {
	if strings.HasPrefix(d.charsetName, "utf-16") {
		return !bytes.HasPrefix(b, []byte(`{"`))
	}
	// Many characters of GBK are valid two-byte sequences. Longer sequences hardly ever arise by chance.
	_, singleByte := d.charset.(*charmap.Charmap)
	return !singleByte && !slices.ContainsFunc(b, func(c byte) bool { return c >= 0xe0 })
}
