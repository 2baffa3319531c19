package fastjson

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MaxDepth limits how deep objects and arrays may be nested.
const MaxDepth = 64

// ErrSyntax is the class of every error of a [Reader].
var ErrSyntax = errors.New("not JSON")

// Reader reads one JSON text. It keeps the first error: after it, every method does nothing and returns a zero value, so a
// decoder may check [Reader.Err] once at the end. Each method reads one value. Strings without escapes are parts of the
// text; clone those that must outlive it.
type Reader struct {
	s       string
	pos     int
	depth   int
	err     error
	bareKey bool    // the last key had no quotes
	file    *source // nil unless NewFileReader made the reader
}

// NewReader returns a reader at the start of s. Bytes that are not UTF-8 are read as U+FFFD.
func NewReader(s string) *Reader { return &Reader{s: valid(s)} } // small enough to be inlined: the reader stays on the stack

func valid(s string) string {
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\uFFFD")
	}
	return s
}

// Err returns the first error, or nil. It matches [ErrSyntax].
func (r *Reader) Err() error { return r.err }

// End returns [Reader.Err]. If anything but white space follows, that is an error.
func (r *Reader) End() error {
	r.peek()
	if r.err == nil && r.pos < len(r.s) {
		r.Fail(ErrTrailingText)
	}
	return r.err
}

// Fail sets the reader's error if it has none yet. The error then matches [ErrSyntax] and err.
func (r *Reader) Fail(err error) { r.FailAt(r.pos, err) }

// FailAt is [Reader.Fail] for an earlier position that [Reader.Peek] returned.
func (r *Reader) FailAt(pos int, err error) {
	if r.err == nil {
		r.err = r.ErrorAt(pos, err)
	}
}

func (r *Reader) fail(problem string) {
	if r.err == nil {
		r.Fail(r.describe(problem))
	}
}

// Peek skips white space and returns the unread text and its position.
func (r *Reader) Peek() (rest string, pos int) {
	r.peek()
	return r.s[r.pos:], r.pos
}

// BareKey reports whether the last key that [Reader.Object] read had no quotes.
func (r *Reader) BareKey() bool { return r.bareKey }

// peek skips white space and returns the byte there, 0 at the end or after an error.
func (r *Reader) peek() byte {
	if r.err != nil {
		return 0
	}
	for r.pos < len(r.s) {
		switch c := r.s[r.pos]; c {
		case ' ', '\t', '\n', '\r':
			r.pos++
		default:
			return c
		}
	}
	return 0
}

// accept consumes c if it is the next byte.
func (r *Reader) accept(c byte) bool {
	if r.peek() != c || r.err != nil {
		return false
	}
	r.pos++
	return true
}

func (r *Reader) enter() bool {
	if r.depth >= MaxDepth {
		r.Fail(fmt.Errorf("nested too deep: more than %d levels", MaxDepth))
		return false
	}
	r.depth++
	return true
}

// Object reads an object. It calls member for each member, with the reader before the value, and skips a value that member
// does not read. The key of a bare integer is its digits, the key of an object is its text. A null is an object without
// members.
func (r *Reader) Object(member func(key string)) {
	if r.Null() {
		return
	}
	if !r.accept('{') {
		r.fail("an object is expected")
		return
	}
	if !r.enter() {
		return
	}
	var key string
	for first := true; r.err == nil; first = false {
		if r.accept('}') {
			break
		}
		if !first && !r.accept(',') && !r.commaOptional(key) {
			r.fail("a comma is expected")
			return
		}
		key, r.bareKey = r.key()
		if !r.accept(':') {
			r.fail("a colon is expected")
			return
		}
		r.peek()
		at := r.pos
		if r.err == nil {
			member(key)
			if r.pos == at {
				r.Skip()
			}
		}
	}
	r.depth--
}

// Member is [Reader.Object] for an object of which only one member matters. It calls read before that member's value.
func (r *Reader) Member(name string, read func()) {
	r.Object(func(key string) {
		if key == name {
			read()
		}
	})
}

// Members holds where the members of an object go, by name. Each place is a *string, which receives a copy, an *int32, an *int64,
// a *bool, or a func() that reads the value itself.
type Members map[string]any

// Into is [Reader.Object] with a table. It skips the members that the table lacks.
func (r *Reader) Into(places Members) {
	r.Object(func(key string) {
		switch place := places[key].(type) {
		case nil:
		case *string:
			*place = r.Clone()
		case *int32:
			*place = r.Int32()
		case *int64:
			*place = r.Int64()
		case *bool:
			*place = r.Bool()
		default:
			place.(func())()
		}
	})
}

// Array reads an array and calls element before each of its values, like [Reader.Object].
func (r *Reader) Array(element func()) {
	if r.Null() {
		return
	}
	if !r.accept('[') {
		r.fail("an array is expected")
		return
	}
	if !r.enter() {
		return
	}
	for first := true; r.err == nil; first = false {
		if r.accept(']') {
			break
		}
		if !first && !r.accept(',') && r.file == nil { // in a file, as for fastjson, the comma is optional
			r.fail("a comma is expected")
			return
		}
		r.peek()
		at := r.pos
		if r.err == nil {
			element()
			if r.pos == at {
				r.Skip()
			}
		}
	}
	r.depth--
}

// key reads a member's key in any of the forms that fastjson writes.
func (r *Reader) key() (key string, bare bool) {
	switch c := r.peek(); {
	case c == '"' || c == '\'':
		return r.quoted(), false
	case c == '{':
		return r.Raw(), true
	case !isWord(c):
		r.fail("a name is expected")
	}
	return r.Word(), true
}

// Null consumes the next value if it is null, and reports whether it was.
func (r *Reader) Null() bool {
	if r.peek() != 'n' || r.err != nil {
		return false
	}
	at := r.pos
	if r.Word() != "null" {
		r.pos = at
		r.fail("unknown word")
		return false
	}
	return true
}

// Text reads a string. It returns a number or a boolean as written, and a null as "".
func (r *Reader) Text() string {
	switch r.peek() {
	case '"', '\'':
		return r.quoted()
	case '{', '[':
		r.fail("a string is expected")
		return ""
	}
	if r.Null() {
		return ""
	}
	return r.Word()
}

// Clone is [Reader.Text] with a copy of the string, for strings that outlive the text.
func (r *Reader) Clone() string { return strings.Clone(r.Text()) }

// Int64 reads a whole number, also one in quotes, as fastjson does. A null is 0.
func (r *Reader) Int64() int64 {
	if n, ok := r.digits(); ok {
		return n
	}
	if r.Null() {
		return 0
	}
	at := r.pos
	n, err := strconv.ParseInt(r.Text(), 10, 64)
	if r.err == nil && err != nil {
		r.pos = at
		r.fail("a whole number is expected")
	}
	return n
}

// digits is the fast path of Int64. It reads a word of at most 18 digits, and otherwise nothing.
func (r *Reader) digits() (n int64, ok bool) {
	rest, i := r.s[r.pos:], 0
	for ; i < min(len(rest), 18) && '0' <= rest[i] && rest[i] <= '9'; i++ {
		n = n*10 + int64(rest[i]-'0')
	}
	goesOn := i < len(rest) && isWord(rest[i])
	if i == 0 || goesOn || r.err != nil {
		return 0, false
	}
	r.pos += i
	return n, true
}

// Int32 is [Reader.Int64] for 32 bits.
func (r *Reader) Int32() int32 {
	at := r.pos
	n := r.Int64()
	if r.err == nil && int64(int32(n)) != n {
		r.pos = at
		r.fail("the number needs more than 32 bits")
	}
	return int32(n)
}

// Bool reads true or false, in quotes or not. A null is false.
func (r *Reader) Bool() bool {
	at := r.pos
	switch r.Text() {
	case "true":
		return true
	case "false", "":
		return false
	}
	r.pos = at
	r.fail("true or false is expected")
	return false
}

// Skip skips one value.
func (r *Reader) Skip() {
	switch r.peek() {
	case '{':
		r.Object(func(string) {})
	case '[':
		r.Array(func() {})
	default:
		r.Text()
	}
}

// Raw skips one value and returns its text.
func (r *Reader) Raw() string {
	r.peek()
	at := r.pos
	r.Skip()
	if r.err != nil {
		return ""
	}
	return r.s[at:r.pos]
}

// Word reads a word or a number without quotes.
func (r *Reader) Word() string {
	r.peek()
	if r.err != nil {
		return ""
	}
	at := r.pos
	for r.pos < len(r.s) && isWord(r.s[r.pos]) {
		r.pos++
	}
	if r.pos == at {
		r.fail("a value is expected")
	}
	return r.s[at:r.pos]
}

func isWord(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '-' || c == '+' || c == '.' ||
		c == '_' || c == '$'
}
