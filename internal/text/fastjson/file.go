package fastjson

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// The causes of a [FileError] that an interrupted write can explain.
var (
	ErrTruncated    = errors.New("the text ends too early")
	ErrTrailingText = errors.New("more text after the end")
)

// ErrWide is the cause of a [FileError] for a file that [IsWide].
var ErrWide = errors.New("the text is in UTF-16 or UTF-32: save it as UTF-8")

// FileError is the error of a reader made by [NewFileReader]. It matches [ErrSyntax].
type FileError struct {
	Offset       int64 // bytes from the start of the file
	Line, Column int   // counted from 1, columns in characters
	Err          error
}

func (e *FileError) Error() string {
	return fmt.Sprintf("%v (line %d, column %d)", e.Err, e.Line, e.Column)
}

// Unwrap returns the class and the cause.
func (e *FileError) Unwrap() []error { return []error{ErrSyntax, e.Err} }

const byteOrderMark = "\uFEFF"

// source describes the file behind a reader.
type source struct {
	text    []byte // with its comments; positions equal the reader's
	stopped error  // why the reader's text ends before the file does, or nil
}

// NewFileReader returns a reader for a file that a person or a script may have edited. Unlike [NewReader], it accepts
// a byte-order mark, comments and extra commas. It keeps bytes that are not UTF-8, because RocketMQ 3.1 writes in
// its platform's charset. Its errors are of type [*FileError].
func NewFileReader(content []byte) *Reader {
	if IsWide(content) {
		return &Reader{file: &source{stopped: ErrWide}}
	}
	text, stopped := blankIgnored(bytes.Clone(content))
	return &Reader{s: string(text), file: &source{content, stopped}}
}

// IsWide reports whether a file begins like UTF-16 or UTF-32: with their mark, or with a zero in every other byte. It only
// names the cause of a refusal. Its zeros would let such a file pass for a torn one, and an older copy would replace it.
func IsWide(b []byte) bool {
	head := string(b[:min(len(b), 4)])
	marked := strings.HasPrefix(head, "\xff\xfe") || strings.HasPrefix(strings.TrimLeft(head, "\x00"), "\xfe\xff")
	return marked || len(head) == 4 && strings.Count(head, "\x00") == 2 && (head[0] == 0) == (head[2] == 0)
}

// blankIgnored overwrites everything that fastjson ignores with spaces. Positions stay the same, and the reader's hot
// path needs no extra cases. At a broken string or comment, it returns the text before the fault and the reason.
func blankIgnored(b []byte) ([]byte, error) {
	b = bytes.TrimRight(b, "\x00")
	last := -1 // position of the last significant byte
	after := func(set string) bool { return last >= 0 && strings.IndexByte(set, b[last]) >= 0 }
	for i := 0; i < len(b); i++ {
		switch c := b[i]; c {
		case ' ', '\t', '\r', '\n':
			continue
		case '\b', '\f', '\v', 0x1A: // 0x1A is the end-of-file mark of DOS tools
			b[i] = ' '
			continue
		case '/', byteOrderMark[0]:
			n := ignoredLen(b[i:])
			if n < 0 {
				return b[:i], errors.New("the comment has no closing */")
			}
			if n > 0 {
				copy(b[i:], strings.Repeat(" ", n))
				continue
			}
		case ',':
			if after("{[,") {
				b[i] = ' '
				continue
			}
		case '}', ']':
			if after(",") {
				b[last] = ' '
			}
		case '"', '\'':
			if i = stringEnd(b, i); i < len(b) && b[i] != c {
				return b[:i], fmt.Errorf("control character %#02x in a string: a closing quote is expected", b[i])
			}
		}
		last = i
	}
	return b, nil
}

// ignoredLen returns the length of the comment or byte-order mark at the start of b: 0 if there is none, -1 if it has no end.
func ignoredLen(b []byte) int {
	switch {
	case bytes.HasPrefix(b, []byte(byteOrderMark)):
		return len(byteOrderMark)
	case bytes.HasPrefix(b, []byte("//")):
		if n := bytes.IndexAny(b, "\r\n"); n >= 0 {
			return n
		}
		return len(b)
	case bytes.HasPrefix(b, []byte("/*")):
		if n := bytes.Index(b[2:], []byte("*/")); n >= 0 {
			return n + len("/**/")
		}
		return -1
	}
	return 0
}

// stringEnd returns the position of the quote or control character that ends the string opened at start, or len(b).
func stringEnd(b []byte, start int) int {
	for i := start + 1; i < len(b); i++ {
		switch c := b[i]; {
		case c == '\\':
			i++
		case c == b[start], c < ' ' && c != '\t':
			return i
		}
	}
	return len(b)
}

// ErrorAt wraps err with a position that [Reader.Peek] returned. The result matches [ErrSyntax].
func (r *Reader) ErrorAt(pos int, err error) error {
	if r.file == nil {
		return fmt.Errorf("%w: offset %d: %w", ErrSyntax, pos, err)
	}
	before := bytes.TrimPrefix(r.file.text[:pos], []byte(byteOrderMark))
	return &FileError{
		Offset: int64(pos),
		Line:   1 + max(bytes.Count(before, []byte("\n")), bytes.Count(before, []byte("\r"))),
		Column: 1 + utf8.RuneCount(before[bytes.LastIndexAny(before, "\r\n")+1:]),
		Err:    err,
	}
}

// describe adds to a problem what the file has at the current position.
func (r *Reader) describe(problem string) error {
	switch {
	case r.file == nil:
		return errors.New(problem)
	case r.pos < len(r.s):
		found, _ := utf8.DecodeRuneInString(r.s[r.pos:])
		return fmt.Errorf("%s, found %q", problem, found)
	case r.file.stopped != nil:
		return r.file.stopped
	}
	return fmt.Errorf("%w: %s", ErrTruncated, problem)
}

// commaOptional reports whether the comma after a member may be missing. Fastjson allows that in maps with integer keys.
func (r *Reader) commaOptional(key string) bool {
	return r.file != nil && key != "" && strings.Trim(key, "0123456789") == ""
}
