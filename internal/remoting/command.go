package remoting

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/text/words"
)

// Codec is the form of a header, the fifth byte of a frame.
type Codec byte

// The two header codecs.
const (
	JSON   Codec = 0
	Binary Codec = 1
)

// Bits of [Command.Flag].
const (
	FlagResponse int32 = 1
	FlagOneway   int32 = 2
)

// Command is one request or response.
type Command struct {
	// Code is the kind of a request or the outcome of a response.
	Code int32
	// Language and Version describe the sender.
	Language Language
	Version  int32
	// Opaque is the number of the request, which the response repeats. It is set when a request is sent.
	Opaque int32
	// Flag holds FlagResponse and FlagOneway.
	Flag int32
	// Remark is the text of an error. "" is the same as none.
	Remark string
	// Fields are the ext fields, the typed header. A nil slice is written as a missing member, an empty one as an empty
	// object. A Java producer needs the empty object in the response to a send.
	Fields Fields
	// Body follows the header. A decoded command owns its body.
	Body []byte
	// Codec is the form in which the header was received, and in which it is written.
	Codec Codec

	frame  []byte // the memory of a large received frame; see [Conn.Recycle]
	ticket *sequencer.Ticket
}

// Ticket returns the place of a request among those of its connection, or nil; see [ServerOptions].Order. It is valid until
// the handler returns. The first request of a burst has the ticket for all.
func (c *Command) Ticket() *sequencer.Ticket { return c.ticket }

// NewRequest returns a request with language JAVA (which every peer can decode), a JSON header and [Version].
func NewRequest(code int32, fields ...Field) *Command {
	return &Command{Code: code, Version: Version, Fields: fields}
}

// With sets the body of c, and returns c.
func (c *Command) With(body []byte) *Command {
	c.Body = body
	return c
}

// Reply returns a response to c with the same opaque and codec. Its ext fields are empty but present.
func (c *Command) Reply(code int32, fields ...Field) *Command {
	if fields == nil {
		fields = Fields{}
	}
	return &Command{Code: code, Version: Version, Opaque: c.Opaque, Flag: FlagResponse, Fields: fields, Codec: c.Codec}
}

// ReplyWith returns a successful response to c that has a body.
func (c *Command) ReplyWith(body []byte) *Command { return c.Reply(Success).With(body) }

// Refuse returns a response to c with an error code and its text. A very long text is cut.
func (c *Command) Refuse(code int32, format string, args ...any) *Command {
	r := c.Reply(code)
	r.Remark = words.ShortSprintf(format, args...)
	return r
}

// IsResponse reports whether the command is a response.
func (c *Command) IsResponse() bool { return c.Flag&FlagResponse != 0 }

// IsOneway reports whether the sender expects no answer. The Go client never sets the bit. Only the answer may depend on
// it, not the meaning of the request.
func (c *Command) IsOneway() bool { return c.Flag&FlagOneway != 0 }

// Field is one ext field.
type Field struct{ Name, Value string }

// String returns a field with a text.
func String(name, value string) Field { return Field{name, value} }

// Int returns a field with a number.
func Int(name string, value int64) Field { return Field{name, strconv.FormatInt(value, 10)} }

// Bool returns a field with true or false.
func Bool(name string, value bool) Field { return Field{name, strconv.FormatBool(value)} }

// Fields are ext fields in the order in which they were given or read. If a name occurs twice, the last field counts, as in
// Java's map.
type Fields []Field

// Lookup returns the value of a field and whether the field exists.
func (f Fields) Lookup(name string) (value string, ok bool) {
	for _, field := range slices.Backward(f) {
		if field.Name == name {
			return field.Value, true
		}
	}
	return "", false
}

// Get returns the value of a field, or "" if it does not exist.
func (f Fields) Get(name string) string {
	value, _ := f.Lookup(name)
	return value
}

// Set replaces a field or appends it.
func (f *Fields) Set(name, value string) {
	f.Delete(name)
	*f = append(*f, Field{name, value})
}

// Delete removes a field.
func (f *Fields) Delete(name string) {
	*f = slices.DeleteFunc(*f, func(g Field) bool { return g.Name == name })
}

// ErrField means that an ext field is missing or has a wrong value.
var ErrField = errors.New("bad header field")

// FieldReader reads typed fields and keeps the first error. Methods whose names begin with Opt return their default for a
// missing field; for all others a missing field is an error. Errors match [ErrField] and name the field.
type FieldReader struct {
	fields Fields
	err    error
}

// Reader returns a [FieldReader] for the fields.
func (f Fields) Reader() *FieldReader { return &FieldReader{fields: f} }

// Err returns the first error, or nil.
func (r *FieldReader) Err() error { return r.err }

func (r *FieldReader) fail(name, text string) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s %s", ErrField, name, text)
	}
}

// Text reads a string, which may be empty.
func (r *FieldReader) Text(name string) string {
	v, ok := r.fields.Lookup(name)
	if !ok {
		r.fail(name, "is missing")
	}
	return v
}

// Require records an error unless all the fields are present.
func (r *FieldReader) Require(names ...string) {
	for _, name := range names {
		r.Text(name)
	}
}

// Int64 reads a number.
func (r *FieldReader) Int64(name string) int64 { return r.number(name, r.Text(name), 64) }

// Int32 reads a number of 32 bits.
func (r *FieldReader) Int32(name string) int32 { return int32(r.number(name, r.Text(name), 32)) }

// OptInt64 reads a number that may be missing or empty.
func (r *FieldReader) OptInt64(name string, absent int64) int64 {
	if v := r.fields.Get(name); v != "" {
		return r.number(name, v, 64)
	}
	return absent
}

// OptInt32 reads a number of 32 bits that may be missing or empty.
func (r *FieldReader) OptInt32(name string, absent int32) int32 {
	if v := r.fields.Get(name); v != "" {
		return int32(r.number(name, v, 32))
	}
	return absent
}

// OptBool reads a boolean. As in Java, everything except "true" is false.
func (r *FieldReader) OptBool(name string) bool { return r.fields.Get(name) == "true" }

func (r *FieldReader) number(name, v string, bits int) int64 {
	n, err := strconv.ParseInt(v, 10, bits)
	if err != nil {
		r.fail(name, "is not a number: "+strconv.Quote(words.ShortValue(v)))
	}
	return n
}
