package transfer

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// maxObject bounds one JSON object: the largest record in base64, with room for escapes and the plain fields.
const maxObject = MaxRecord * 3 / 2

var (
	errLongLine = fmt.Errorf("%w, or its line the limit of %d MiB: check that this is the right file", ErrTooLarge, maxObject>>20)
	errNoExport = errors.New(`import reads the output of "storectl export", as plain JSON without comments; ` +
		"unpack a packed file first, unless it is named as FILE and ends in .gz, .bz2 or .zst")
)

// jsonReader reads objects that follow each other, or stand in arrays.
type jsonReader struct {
	text    io.Reader
	decoder *jsontext.Decoder
	state   func(object []byte) error // receives the lines of state
	size    int64                     // bytes that the decoder has received
	breaks  int                       // line breaks among them
}

func newJSONReader(in io.Reader, state func([]byte) error) *jsonReader {
	j := &jsonReader{text: textfile.NewReader(in), state: state}
	// An edit may repeat a field. parseLine names the field that is not UTF-8.
	j.decoder = jsontext.NewDecoder(j, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return j
}

// Read feeds the decoder, which itself neither limits a value nor counts lines.
func (j *jsonReader) Read(p []byte) (int, error) {
	if j.size-j.decoder.InputOffset() > maxObject {
		return 0, errLongLine
	}
	n, err := j.text.Read(p[:min(len(p), bufferSize)])
	j.size, j.breaks = j.size+int64(n), j.breaks+bytes.Count(p[:n], []byte("\n"))
	return n, err
}

func (j *jsonReader) next() (Record, error) {
	for {
		object, err := j.nextValue()
		if err != nil {
			return Record{}, j.explain(err)
		}
		r, err := parseLine(object)
		isState := errors.Is(err, errStateLine)
		if isState {
			err = j.state(object)
		}
		if err != nil {
			return r, fmt.Errorf("line %d: %w", j.lineAt(j.decoder.InputOffset())-bytes.Count(object, []byte("\n")), err)
		}
		if !isState {
			return r, nil
		}
	}
}

// nextValue passes over the brackets of arrays. The value is valid until the next call.
func (j *jsonReader) nextValue() (jsontext.Value, error) {
	for kind := j.decoder.PeekKind(); kind == '[' || kind == ']'; kind = j.decoder.PeekKind() {
		if _, err := j.decoder.ReadToken(); err != nil {
			return nil, err
		}
	}
	value, err := j.decoder.ReadValue()
	if err == nil && value.Kind() != '{' {
		err = &jsontext.SyntacticError{ByteOffset: j.decoder.InputOffset(), Err: fmt.Errorf("found %.20s instead of an object", value)}
	}
	return value, err
}

// explain adds the line and the remedy to an error of the decoder.
func (j *jsonReader) explain(err error) error {
	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("line %d: %w", j.lineAt(j.size), errTruncated)
	case errors.Is(err, errLongLine):
		return fmt.Errorf("line %d: %w", j.lineAt(j.size), errLongLine)
	case isSyntax:
		return fmt.Errorf("line %d: invalid JSON: %w; %w", j.lineAt(syntax.ByteOffset), syntax.Err, errNoExport)
	case errors.Is(err, textfile.ErrNotText):
		return fmt.Errorf("%w; %w", errors.Unwrap(err), errNoExport)
	}
	return err
}

// lineAt returns the line of a byte that the decoder has received, but not passed yet.
func (j *jsonReader) lineAt(offset int64) int {
	unread := j.decoder.UnreadBuffer()
	after := unread[max(0, int64(len(unread))-max(0, j.size-offset)):]
	return 1 + j.breaks - bytes.Count(after, []byte("\n"))
}
