package transfer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

const bufferSize = 64 << 10

var errTruncated = errors.New("the input ends in the middle of a record: copy or export it again")

// Read yields the records of an export in input order. Each record is valid until the next. The first error names its
// place and ends the sequence.
//
// JSON may have any layout, in lines or in arrays.
// A line of state is an error that matches [ErrHasState].
func Read(in io.Reader) iter.Seq2[*Record, error] {
	return readWithState(in, func([]byte) error { return ErrHasState })
}

// readWithState is [Read] that passes the lines of state to a function.
func readWithState(in io.Reader, state func(object []byte) error) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		next, err := chooseDecoder(bufio.NewReaderSize(in, bufferSize), state)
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

// chooseDecoder returns a function that reads the next record. That function returns io.EOF after the last record.
func chooseDecoder(r *bufio.Reader, state func([]byte) error) (func() (Record, error), error) {
	head, err := r.Peek(commitlog.BlankSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if derive.BeginsRecord(head) {
		return (&rawReader{r: r}).next, nil
	}
	return newJSONReader(r, state).next, nil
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
	case !derive.BeginsRecord(head):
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
