// Package body turns the body of a message into the text that its producer meant. It undoes compression, converts
// character sets, and writes protobuf as JSON.
package body

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/rocketstore/rocketstore/commitlog"
)

// Options describe what a body does not tell.
type Options struct {
	Charset   string // of text that is not UTF-8, such as "big5"
	Proto     string // the file name of a descriptor set
	ProtoType string // a message type of that set; optional if the set has only one
}

// The kinds of body.
const (
	JSON     = "json" // an object or an array
	Text     = "text"
	Protobuf = "protobuf"
	Wire     = "protobuf without a schema" // field numbers stand for the names
	Binary   = "binary"
)

// maxDepth limits the nesting of JSON and protobuf.
const maxDepth = 200

var errDeep = fmt.Errorf("the body is nested more than %d levels deep", maxDepth)

// ErrNotUTF8 comes with a body of the kind [Binary] that may be text in another character set. Its bytes can still be searched
// for ASCII, which those sets share.
var ErrNotUTF8 = errors.New("the body is not UTF-8: if it is text, name its character set with --charset, such as gbk, euc-kr or latin1")

// Decoded is a decoded body. Its slices may alias the record.
type Decoded struct {
	Kind  string
	Text  []byte // UTF-8; a binary body has \xNN for each byte that is not printable ASCII
	JSON  bool   // Text is a valid JSON object or array
	Plain []byte // the bytes after decompression; also set if only a later step fails
}

// Decoder decodes bodies. Many goroutines may share one. A nil Decoder has no options.
type Decoder struct {
	charsetName string
	charset     encoding.Encoding
	schema      *schema
}

// NewDecoder checks the options and reads the descriptor set.
func NewDecoder(o Options) (d *Decoder, err error) {
	d = &Decoder{}
	if o.Charset != "" {
		if d.charset, d.charsetName, err = findCharset(o.Charset); err != nil {
			return nil, err
		}
	}
	if o.Proto != "" {
		if d.schema, err = loadSchema(o.Proto, o.ProtoType); err != nil {
			return nil, err
		}
	} else if o.ProtoType != "" {
		return nil, errors.New("--proto-type needs --proto with a descriptor set")
	}
	return d, nil
}

// Decode decodes the body of one record. A [Reader] is faster for many.
func (d *Decoder) Decode(r *commitlog.Record) (Decoded, error) {
	out, err := d.NewReader().Decode(r)
	if out.Kind == Binary {
		out.Text = Escape(out.Plain)
	}
	return out, err
}

// Escape writes \xNN for a backslash and for each byte that is not printable ASCII.
func Escape(b []byte) []byte {
	const digits = "0123456789abcdef"
	text := make([]byte, 0, 2*len(b))
	for _, c := range b {
		if c < ' ' || c > '~' || c == '\\' {
			text = append(text, '\\', 'x', digits[c>>4], digits[c&15])
		} else {
			text = append(text, c)
		}
	}
	return text
}

// Reader decodes one body after another, and reuses its buffers. It is for one goroutine.
type Reader struct {
	opts      Decoder
	unpacker  unpacker
	wire      wireWriter
	converter transform.Transformer
	text      []byte
}

// NewReader returns a Reader with the options of d.
func (d *Decoder) NewReader() *Reader {
	r := new(Reader)
	if d != nil {
		r.opts = *d
	}
	r.converter = unicode.BOMOverride(cmp.Or(r.opts.charset, encoding.Nop).NewDecoder())
	return r
}

// Decode is like [Decoder.Decode], but gives a binary body no Text. The result is valid until the next call.
func (r *Reader) Decode(record *commitlog.Record) (Decoded, error) {
	plain, err := r.unpacker.unpackAll(record)
	if err != nil {
		return Decoded{}, err
	}
	out, err := r.interpret(plain)
	out.Plain = plain
	return out, err
}

// interpret tries the formats from the most certain to the least.
func (r *Reader) interpret(b []byte) (out Decoded, err error) {
	text, isText := r.toUTF8(b)
	if isText {
		if start := bytes.TrimLeft(text, " \t\r\n"); len(start) > 0 && (start[0] == '{' || start[0] == '[') {
			if tooDeep(text) {
				return out, errDeep
			}
			if json.Valid(text) {
				return Decoded{Kind: JSON, Text: text, JSON: true}, nil
			}
		}
	}
	readable := isText && !hasControls(text)
	if r.opts.schema != nil {
		fields, err := r.opts.schema.toJSON(b, readable)
		if err == nil {
			return Decoded{Kind: Protobuf, Text: fields, JSON: true}, nil
		}
		if !readable {
			return out, err
		}
	}
	switch mayBeText := !isText && NeedsCharset(b); {
	case mayBeText && r.opts.charset == nil:
		return Decoded{Kind: Binary}, ErrNotUTF8
	case mayBeText:
		return out, errors.New("the body is not valid " + strings.ToUpper(r.opts.charsetName) + ": try another --charset")
	case !readable:
		if fields, ok := r.wire.toJSON(b); ok {
			return Decoded{Kind: Wire, Text: fields, JSON: true}, nil
		}
	}
	if isText && bytes.IndexByte(text, 0) < 0 {
		return Decoded{Kind: Text, Text: text}, nil
	}
	return Decoded{Kind: Binary}, nil
}

// tooDeep reports whether the brackets outside strings nest beyond maxDepth.
func tooDeep(b []byte) bool {
	if bytes.Count(b, []byte("["))+bytes.Count(b, []byte("{")) <= maxDepth {
		return false
	}
	depth, quoted := 0, false
	for i := 0; i < len(b) && depth <= maxDepth; i++ {
		switch c := b[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
	}
	return depth > maxDepth
}

// hasControls reports whether b has control characters other than tabs and line ends.
func hasControls(b []byte) bool {
	for _, c := range b {
		if c < ' ' && c != '\t' && c != '\n' && c != '\r' {
			return true
		}
	}
	return false
}

// NeedsCharset reports whether b may be text, but is not UTF-8.
func NeedsCharset(b []byte) bool { return !hasControls(b) && !utf8.Valid(b) }

// EscapeForeign is [Escape] for a body that [NeedsCharset], and returns any other body as it is. Escaping only the invalid
// bytes would leave those that form a character of UTF-8 by chance, and show Korean as Cyrillic or Chinese.
func EscapeForeign(b []byte) []byte {
	if NeedsCharset(b) {
		return Escape(b)
	}
	return b
}

func isReadable(b []byte) bool { return !hasControls(b) && utf8.Valid(b) }
