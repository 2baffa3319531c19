package transfer

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// maxObject bounds one JSON object: the largest record in base64, with room for escapes and the plain fields.
const maxObject = MaxRecord * 3 / 2

var errLongLine = fmt.Errorf("%w, or its line the limit of %d MiB: check that this is the right file", ErrTooLarge, maxObject>>20)

// jsonReader splits text into JSON objects. Unlike json.Decoder, it limits their size, counts lines, and accepts what
// joined files have between objects: byte-order marks, comments and the brackets of several arrays.
type jsonReader struct {
	r      *bufio.Reader
	line   int
	arrays int                       // arrays that are open
	state  func(object []byte) error // receives the lines of state
}

func (j *jsonReader) next() (Record, error) {
	for {
		if err := j.skipToObject(); err != nil {
			return Record{}, fmt.Errorf("line %d: %w", j.line, err)
		}
		var r Record
		object, err := j.readObject()
		if err == nil {
			r, err = parseLine(withoutLastComma(object))
		}
		isState := errors.Is(err, errStateLine)
		if isState {
			err = j.state(withoutLastComma(object))
		}
		if err != nil {
			return r, fmt.Errorf("line %d: %w", j.line, err)
		}
		j.line += bytes.Count(object, []byte("\n"))
		if !isState {
			return r, nil
		}
	}
}

// skipToObject stops before the next opening brace.
func (j *jsonReader) skipToObject() error {
	for column := 0; column <= maxObject; column++ {
		c, _, err := j.r.ReadRune()
		if errors.Is(err, io.EOF) && j.arrays > 0 {
			return errors.New("the input ends inside an array: copy or export it again")
		}
		if err != nil {
			return err
		}
		switch c {
		case '{':
			return j.r.UnreadRune()
		case '[':
			j.arrays++
		case ']':
			j.arrays--
		case '\n':
			j.line, column = j.line+1, 0
		case '#', '/':
			column = 0
			if err := j.skipComment(c); err != nil {
				return err
			}
		case ' ', '\t', '\r', ',', '\ufeff', '\x1a': // Windows' "copy a+b" appends 0x1A
		default:
			return fmt.Errorf(`found %q instead of a JSON object: import reads the output of "storectl export"`, c)
		}
	}
	return errLongLine
}

// skipComment skips the rest of a line that starts with # or //. The character first has already been read.
func (j *jsonReader) skipComment(first rune) error {
	text, err := j.r.ReadSlice('\n')
	if first == '/' && !bytes.HasPrefix(text, []byte("/")) {
		return errors.New("a comment must start with # or //")
	}
	for size := len(text); errors.Is(err, bufio.ErrBufferFull); size += len(text) {
		if size > maxObject {
			return errLongLine
		}
		text, err = j.r.ReadSlice('\n')
	}
	j.line++
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// readObject returns the text up to the matching closing brace. The text is valid until the next read.
func (j *jsonReader) readObject() ([]byte, error) {
	var state nesting
	var parts [][]byte // a growing slice would need several times the limit before it could refuse
	for size := 0; size <= maxObject; {
		part, err := j.r.ReadSlice('}')
		switch {
		case !state.scan(part):
			return nil, errors.New("invalid JSON: a line ends inside a string; check the quotes, and do not wrap long lines")
		case errors.Is(err, io.EOF):
			return nil, errTruncated
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		case state.depth == 0 && parts == nil:
			return part, nil
		case state.depth == 0:
			return bytes.Join(append(parts, part), nil), nil
		}
		if last := len(parts) - 1; last >= 0 && len(parts[last]) < bufferSize {
			parts[last] = append(parts[last], part...)
		} else {
			parts = append(parts, bytes.Clone(part))
		}
		size += len(part)
	}
	return nil, errLongLine
}

// nesting tracks the braces and strings of JSON text.
type nesting struct {
	depth             int
	inString, escaped bool
}

// scan advances over text. It returns false at a line break inside a string.
func (n *nesting) scan(text []byte) bool {
	for _, c := range text {
		switch {
		case n.escaped:
			n.escaped = false
		case c == '"':
			n.inString = !n.inString
		case n.inString && c == '\n':
			return false
		case n.inString:
			n.escaped = c == '\\'
		case c == '{':
			n.depth++
		case c == '}':
			n.depth--
		}
	}
	return true
}
