// Package linefile reads a text whose lines are the bodies of messages, as editors and shells save it.
package linefile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// MaxLine limits a line, in bytes. It is the largest body that a producer sends by default.
const MaxLine = 4 << 20

// maxBlanks limits the lines of white space that are held back, because they may end the text.
const maxBlanks = 4096

// Line is a line without its ending.
type Line struct {
	Number int64 // from 1
	Text   string
}

// Read yields the lines from a number on, each as soon as it is complete. It decodes the text with package textfile,
// and drops trailing blank lines. An empty line before more text is an error.
func Read(in io.Reader, from int64) iter.Seq2[Line, error] {
	return func(yield func(Line, error) bool) {
		if err := read(in, from, yield); err != nil {
			yield(Line{}, err)
		}
	}
}

func read(in io.Reader, from int64, yield func(Line, error) bool) error {
	lines := bufio.NewScanner(textfile.NewReader(in))
	lines.Buffer(make([]byte, 64<<10), MaxLine+len("\r\n"))
	var held []Line
	var n, empty int64
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		size, line, _ := bufio.ScanLines(data, atEOF) // it never fails
		if n == 0 && (atEOF || len(data) > MaxLine) {
			return size, line, refuseReturns(data)
		}
		return size, line, nil
	})
	for lines.Scan() && lines.Err() == nil { // after an error, the last line may be incomplete
		n++
		if n < from {
			continue
		}
		blank := len(bytes.Trim(lines.Bytes(), " \t\r")) == 0
		switch size := len(lines.Bytes()); {
		case size > MaxLine:
			return tooLong(n)
		case empty > 0 && !blank:
			return fmt.Errorf("line %d is empty, but each line must be the body of a message: remove it", empty)
		case empty > 0 || size == 0:
			empty = cmp.Or(empty, n)
			continue
		}
		if held = append(held, Line{n, lines.Text()}); blank && len(held)+len(lines.Bytes()) < maxBlanks {
			continue
		}
		for _, l := range held {
			if !yield(l, nil) {
				return nil
			}
		}
		held = held[:0]
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return tooLong(n + 1)
	case err == nil && from > n+1:
		return fmt.Errorf("there is no line %d: the last one is line %d", from, n)
	default:
		return err
	}
}

func tooLong(n int64) error {
	return fmt.Errorf("line %d is longer than the limit of %d MiB: each line must be one message", n, MaxLine>>20)
}

// refuseReturns returns an error for a text without a line feed, whose lines end as on the old Mac OS.
func refuseReturns(text []byte) error {
	if !bytes.ContainsRune(text, '\n') && bytes.ContainsRune(bytes.TrimSpace(text), '\r') {
		return errors.New("the lines end with only a carriage return: save the text with LF or CRLF")
	}
	return nil
}
