package kept

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// File describes a kept file. It has four parts, without gaps:
//
//   - the records, by queue and queue offset;
//   - a [Row] for each unit, in the same order;
//   - a pair for each unit, by physical offset, whose value is the number of its row;
//   - a pair for each key, by its value, which is the [KeyHash].
//
// Each row and each pair has its own checksum, which also covers its place and its file. So a search checks only what it reads,
// and damage cannot make it miss a record.
type File struct {
	Number      int64
	From, To    int64  // its records lie between these physical offsets
	Bytes       int64  // of the records
	Dead        int64  // about how many bytes of the whole file the list no longer names
	Units, Keys int64  // rows, and pairs of keys
	Sum         uint64 // of the units and the records
}

// The sizes of the entries of the tables, in bytes.
const (
	rowSize  = consumequeue.UnitSize + 8 + 8 + 4 + sumSize
	pairSize = 8 + 4 + sumSize
	sumSize  = 4
)

// Overhead is the bytes that the tables take for a record with one key.
const Overhead = rowSize + 2*pairSize

// Name returns the path of the file with a number.
func Name(number int64) string { return fmt.Sprintf("%s%08d", layout.KeptPrefix, number) }

// ParseName returns the number in the name of a kept file, which is given without its folder.
func ParseName(base string) (number int64, ok bool) {
	path := layout.CommitLog + "/" + base
	number, err := strconv.ParseInt(strings.TrimPrefix(path, layout.KeptPrefix), 10, 64)
	return number, err == nil && number >= 0 && Name(number) == path
}

// Name returns the path of the file.
func (f File) Name() string { return Name(f.Number) }

// Size returns the length of the file.
func (f File) Size() int64 { return f.keysAt() + f.Keys*pairSize }

func (f File) placesAt() int64 { return f.Bytes + f.Units*rowSize }
func (f File) keysAt() int64   { return f.placesAt() + f.Units*pairSize }

func (f File) damaged(offset int64, format string, args ...any) error {
	return &mappedfile.CorruptError{File: f.Name(), Offset: offset, Err: fmt.Errorf(format, args...)}
}

// sumOf returns the checksum of the entry of a table that lies at a position.
func (f File) sumOf(entry []byte, position int64) uint32 {
	return uint32(xxhash.Sum64(entry) ^ (f.Sum+uint64(position))*0x9E3779B97F4A7C15>>32)
}

// checked returns an entry of a table without its checksum.
func (f File) checked(entry []byte, position int64) ([]byte, error) {
	content := entry[:len(entry)-sumSize]
	if binary.BigEndian.Uint32(entry[len(content):]) != f.sumOf(content, position) {
		return nil, f.damaged(position, "an entry of its tables has a wrong checksum")
	}
	return content, nil
}

// Row is a unit with the place of its record. The units of light queues share one record.
type Row struct {
	consumequeue.Unit
	Position int64  // of the record in the file
	Upto     int64  // bytes of the records of this row and of all earlier ones
	Sum      uint32 // of the record
}

func (r Row) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(r.AppendTo(b), uint64(r.Position))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Upto))
	return binary.BigEndian.AppendUint32(b, r.Sum)
}

// decodeRow decodes the row with a number.
func (f File) decodeRow(entry []byte, number int64) (r Row, _ error) {
	position := f.Bytes + number*rowSize
	b, err := f.checked(entry, position)
	if err != nil {
		return r, err
	}
	r.Unit, _ = consumequeue.Decode(b) // it is long enough
	b = b[consumequeue.UnitSize:]
	r.Position, r.Upto, r.Sum = int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:])), binary.BigEndian.Uint32(b[16:])
	if !r.Valid() || r.Position < 0 || r.Position > f.Bytes-int64(r.Size) {
		return Row{}, f.damaged(position, "a row points outside the records")
	}
	return r, nil
}

// Check returns an error unless some bytes are the record of a row.
func (f File) Check(r Row, record []byte) error {
	if uint32(xxhash.Sum64(record)) != r.Sum {
		return f.damaged(r.Position, "the record from physical offset %d has a wrong checksum", r.PhysicalOffset)
	}
	return nil
}

// storedDamaged reports whether some bytes are the record of a row that [Message].Damaged has marked.
func (r Row) storedDamaged(record []byte) bool { return uint32(xxhash.Sum64(record))+1 == r.Sum }

// pair is an entry of the last two tables.
type pair struct {
	physical int64
	value    uint32
}

func (p pair) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(p.physical)), p.value)
}

// KeyHash returns the value of a key in the last table.
func KeyHash(topic, key []byte) uint32 { return uint32(xxhash.Sum64(topic)*31 + xxhash.Sum64(key)) }

// Content reads one file. Each method that finds damage returns a [*mappedfile.CorruptError].
type Content struct {
	File
	io.ReaderAt
	entry []byte // room for one
}

// Fill reads some bytes at a position.
func (c *Content) Fill(b []byte, position int64) error {
	n, err := c.ReadAt(b, position)
	if n == len(b) {
		return nil
	}
	if errors.Is(err, io.EOF) {
		return c.damaged(position, "the file is shorter than its %d bytes", c.Size())
	}
	return err
}

func (c *Content) readEntry(size int, position int64) ([]byte, error) {
	if c.entry == nil {
		c.entry = make([]byte, rowSize)
	}
	return c.entry[:size], c.Fill(c.entry[:size], position)
}

// Row returns the row with a number.
func (c *Content) Row(number int64) (Row, error) {
	b, err := c.readEntry(rowSize, c.Bytes+number*rowSize)
	if err != nil {
		return Row{}, err
	}
	return c.decodeRow(b, number)
}

// Record returns the row with a number and its checked record, for which it reuses buf. If only the record is damaged, it returns
// both with the error.
func (c *Content) Record(number int64, buf []byte) (Row, []byte, error) {
	row, err := c.Row(number)
	if err != nil {
		return row, buf[:0], err
	}
	buf = slices.Grow(buf[:0], int(row.Size))[:row.Size]
	if err := c.Fill(buf, row.Position); err != nil {
		return row, buf[:0], err
	}
	return row, buf, c.Check(row, buf)
}

func (c *Content) pairAt(position int64) (pair, error) {
	b, err := c.readEntry(pairSize, position)
	if err == nil {
		b, err = c.checked(b, position)
	}
	if err != nil {
		return pair{}, err
	}
	return pair{int64(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint32(b[8:])}, nil
}

// eachPair visits the pairs of a table, from the first that passes a test until visit returns false.
func (c *Content) eachPair(table, pairs int64, passes, visit func(pair) bool) (err error) {
	first := sort.Search(int(pairs), func(i int) bool {
		var p pair
		if err == nil {
			p, err = c.pairAt(table + int64(i)*pairSize)
		}
		return err != nil || passes(p)
	})
	for i := int64(first); i < pairs && err == nil; i++ {
		var p pair
		if p, err = c.pairAt(table + i*pairSize); err == nil && !visit(p) {
			break
		}
	}
	return err
}

// EachPlace visits the units in the order of their physical offsets, from one on, until visit returns false.
func (c *Content) EachPlace(from int64, visit func(physical, row int64) bool) error {
	passes := func(p pair) bool { return p.physical >= from }
	return c.eachPair(c.placesAt(), c.Units, passes, func(p pair) bool { return visit(p.physical, int64(p.value)) })
}

// EachKey visits the keys in the order of their hashes, from one on, until visit returns false.
func (c *Content) EachKey(from uint32, visit func(physical int64, hash uint32) bool) error {
	passes := func(p pair) bool { return p.value >= from }
	return c.eachPair(c.keysAt(), c.Keys, passes, func(p pair) bool { return visit(p.physical, p.value) })
}
