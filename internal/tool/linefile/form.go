package linefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// CheckForm refuses a file of size bytes whose beginning shows an encoding or a line ending that [Read] would misread.
func CheckForm(file io.ReaderAt, size int64) error {
	head, err := io.ReadAll(io.NewSectionReader(file, 0, MaxLine))
	if err != nil {
		return err
	}
	text, err := io.ReadAll(decode(bufio.NewReader(bytes.NewReader(head))))
	if err != nil {
		return err
	}
	starts := func(mark string) bool { return bytes.HasPrefix(head, []byte(mark)) }
	marked := starts("\xff\xfe") || starts("\xfe\xff")
	switch _, wide := UTF16Order(head); {
	case starts("\xff\xfe\x00\x00"), starts("\x00\x00\xfe\xff"):
		return errors.New("the text is in UTF-32: save it as UTF-8")
	case marked && size%2 != 0:
		return errors.New("the UTF-16 text ends with half a character: copy it again, or save it as UTF-8")
	case wide && !marked:
		return ambiguous("the text looks like UTF-16 without a byte order mark")
	case !bytes.ContainsRune(text, '\n') && bytes.ContainsRune(bytes.TrimSpace(text), '\r'):
		return ambiguous("the lines end with only a carriage return")
	}
	return nil
}

func ambiguous(cause string) error {
	return fmt.Errorf("%s: save it as UTF-8 with LF or CRLF, or use standard input to send its bytes as they are", cause)
}

// UTF16Order recognizes UTF-16 by its byte order mark, or else by the zeros that ASCII characters have in it.
func UTF16Order(b []byte) (order unicode.Endianness, ok bool) {
	switch {
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		return unicode.LittleEndian, true
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		return unicode.BigEndian, true
	}
	var zeros [2]int
	for i, c := range b {
		if c == 0 {
			zeros[i%2]++
		}
	}
	order = unicode.LittleEndian
	if zeros[0] > zeros[1] {
		order = unicode.BigEndian
	}
	return order, max(zeros[0], zeros[1]) > len(b)/4
}
