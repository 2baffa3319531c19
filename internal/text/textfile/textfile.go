// Package textfile decodes the text files that people give to the tools and servers. It is the only code that does so.
//
// A byte order mark chooses UTF-8 or UTF-16. Without a mark, the bytes stay as they are: nothing is guessed. A zero byte is
// an error, because no text has one, while UTF-16 without a mark and UTF-32 have them in each line.
//
// The engine does not import this package, so that it compiles without x/text. Like RocketMQ, it reads UTF-8 only.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// ErrNotText is the class of the errors about a text's encoding.
var ErrNotText = errors.New("save the text as UTF-8")

// Read returns the text of a file or a pipe. It refuses more than limit bytes.
func Read(name string, limit int64) ([]byte, error) {
	b, err := safefile.ReadFile(name, limit)
	if err != nil {
		return nil, err
	}
	text, err := Decode(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Decode returns the text that the content of a file stands for. Its errors never quote the text.
func Decode(content []byte) ([]byte, error) { return io.ReadAll(NewReader(bytes.NewReader(content))) }

// NewReader returns the text of a stream. It waits for the first byte.
func NewReader(in io.Reader) io.Reader {
	buffered := bufio.NewReader(in)
	// The decoder waits for three bytes, but a pipe may fall silent after a shorter line. No mark begins with ASCII.
	first, _ := buffered.Peek(1) // the next read meets the error again
	if len(first) == 1 && first[0] < utf8.RuneSelf {
		return &checker{from: buffered}
	}
	return &checker{from: transform.NewReader(buffered, unicode.BOMOverride(transform.Nop)), decoded: true}
}

// checker refuses what the decoder lets pass.
type checker struct {
	from    io.Reader
	decoded bool // from is the decoder
	lines   int  // that are complete
	broken  bool // the text so far ends with the decoder's sign for half a character
}

func (c *checker) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	before, _, hasZero := bytes.Cut(p[:n], []byte{0})
	c.lines += bytes.Count(before, []byte("\n"))
	if n > 0 {
		c.broken = c.decoded && bytes.HasSuffix(before, []byte("\ufffd"))
	}
	switch {
	case hasZero: // the bytes before it are of the same encoding, so the caller must not use them
		return 0, fmt.Errorf("line %d has a zero byte, as in UTF-32 or in UTF-16 without a byte order mark: %w", c.lines+1, ErrNotText)
	case c.broken && errors.Is(err, io.EOF):
		return 0, fmt.Errorf("line %d ends with half a character: copy the file again, or %w", c.lines+1, ErrNotText)
	}
	return n, err
}
