package transfer

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/unicode"

	"github.com/rocketstore/rocketstore/commitlog"
)

const bufferSize = 64 << 10

var errTruncated = errors.New("the input ends in the middle of a record: copy or export it again")

// Read yields the records of an export in input order. Each record is valid until the next. The first error names its
// place and ends the sequence.
//
// The export may be compressed with gzip or zstd. JSON may be UTF-8 or UTF-16, with any layout, in lines or in arrays.
// A line of state is an error that matches [ErrHasState].
func Read(in io.Reader) iter.Seq2[*Record, error] {
	return readWithState(in, func([]byte) error { return ErrHasState })
}

// readWithState is [Read] that passes the lines of state to a function.
func readWithState(in io.Reader, state func(object []byte) error) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		plain, err := decompress(bufio.NewReaderSize(in, bufferSize))
		if err != nil {
			yield(nil, err)
			return
		}
		defer func() { _ = plain.Close() }() // read errors were already reported
		next, err := chooseDecoder(bufio.NewReaderSize(plain, bufferSize), state)
		var r Record
		n := int64(0)
		for ; err == nil; n++ {
			if r, err = next(); err != nil {
				break
			}
			r.Number = n
			if !yield(&r, nil) {
				return
			}
		}
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = errTruncated
		}
		if !errors.Is(err, io.EOF) {
			yield(nil, fmt.Errorf("record %d: %w", n+1, err))
		}
	}
}

// decompress recognizes compressed input by its first bytes.
func decompress(r *bufio.Reader) (io.ReadCloser, error) {
	head, err := r.Peek(4)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return gzip.NewReader(r)
	case string(head) == "\x28\xb5\x2f\xfd", string(head) == "\x50\x2a\x4d\x18": // pzstd starts with a skippable frame
		z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	}
	for magic, format := range map[string]string{"PK\x03\x04": "zip", "BZh": "bzip2", "\xfd7zX": "xz", "7z\xbc\xaf": "7z"} {
		if bytes.HasPrefix(head, []byte(magic)) {
			return nil, fmt.Errorf("the input is packed with %s: unpack it first, or use gzip or zstd", format)
		}
	}
	return io.NopCloser(r), nil
}

// chooseDecoder returns a function that reads the next record. That function returns io.EOF after the last record.
func chooseDecoder(r *bufio.Reader, state func([]byte) error) (func() (Record, error), error) {
	head, err := r.Peek(commitlog.BlankSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if startsRecord(head) {
		return (&rawReader{r: r}).next, nil
	}
	if order, ok := utf16Order(head); ok {
		r = bufio.NewReaderSize(unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Reader(r), bufferSize)
	} else if bytes.IndexByte(head, 0) >= 0 {
		return nil, fmt.Errorf(`%w: import reads the output of "storectl export"`, commitlog.ErrMagic)
	}
	return (&jsonReader{r: r, line: 1, state: state}).next, nil
}

// utf16Order returns the byte order of JSON in UTF-16, and whether head starts such text.
func utf16Order(head []byte) (order unicode.Endianness, ok bool) {
	const first = "\ufeff{[ \r\n"
	if len(head) < 2 {
		return order, false
	}
	if strings.ContainsRune(first, rune(binary.LittleEndian.Uint16(head))) {
		return unicode.LittleEndian, true
	}
	return unicode.BigEndian, strings.ContainsRune(first, rune(binary.BigEndian.Uint16(head)))
}

func startsRecord(b []byte) bool {
	if len(b) < commitlog.BlankSize {
		return false
	}
	magic := binary.BigEndian.Uint32(b[4:])
	return magic == commitlog.MagicV1 || magic == commitlog.MagicV2
}

// rawReader reads records that follow each other without a separator.
type rawReader struct {
	r   *bufio.Reader
	buf []byte
}

func (x *rawReader) next() (Record, error) {
	head, err := x.r.Peek(commitlog.BlankSize)
	switch {
	case len(head) > 0 && errors.Is(err, io.EOF):
		return Record{}, errTruncated
	case err != nil:
		return Record{}, err
	case !startsRecord(head):
		return Record{}, fmt.Errorf("%w: %x", commitlog.ErrMagic, head[4:])
	}
	size := binary.BigEndian.Uint32(head)
	if size > MaxRecord {
		return Record{}, ErrTooLarge
	}
	x.buf = slices.Grow(x.buf[:0], int(size))[:size]
	if _, err := io.ReadFull(x.r, x.buf); err != nil {
		return Record{}, err
	}
	return decodeChecked(x.buf)
}
