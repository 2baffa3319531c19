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
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const byteOrderMark = "\ufeff"

// markedUTF16 takes the byte order from the mark.
var markedUTF16 = unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM)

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

// toUTF8 returns b as UTF-8 without a byte order mark, or false if b is not text.
func (r *Reader) toUTF8(b []byte) ([]byte, bool) {
	if rest, marked := bytes.CutPrefix(b, []byte(byteOrderMark)); marked {
		return rest, utf8.Valid(rest)
	}
	if bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff")) {
		return r.convert(markedUTF16, b)
	}
	valid := utf8.Valid(b)
	switch {
	case r.opts.charset == nil:
		if !valid && looksLikeGBK(b) {
			return r.convert(simplifiedchinese.GB18030, b)
		}
	case !valid || r.opts.mayPassAsUTF8(b):
		if text, ok := r.convert(r.opts.charset, b); ok {
			return text, true
		}
	}
	return b, valid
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

func (r *Reader) convert(from encoding.Encoding, b []byte) ([]byte, bool) {
	converter := r.converters[from]
	if converter == nil {
		converter = from.NewDecoder()
		r.converters[from] = converter
	}
	var err error
	r.text, _, err = transform.Append(converter, r.text[:0], b)
	return bytes.TrimPrefix(r.text, []byte(byteOrderMark)), err == nil && !bytes.Contains(r.text, []byte("\ufffd"))
}

// looksLikeGBK reports whether at least half of the characters beyond ASCII are common Chinese ones. Latin-1 is often
// valid GBK too, but its second bytes are ASCII letters.
func looksLikeGBK(b []byte) bool {
	if hasControls(b) {
		return false
	}
	balance := 0
	for i := 0; i < len(b); i++ {
		if lead := b[i]; lead >= utf8.RuneSelf {
			i++
			if i < len(b) && lead >= 0xa1 && lead <= 0xf7 && b[i] >= 0xa1 {
				balance++
			} else {
				balance--
			}
		}
	}
	return balance >= 0
}
