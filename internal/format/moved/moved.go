// Package moved reads the table that keeps old message ids valid after a conversion has moved the records.
//
// The converted log starts after the end of the old log, so an old physical offset never names a new record. The table
// has one row for each record, in log order. All fields are big-endian.
//
//	offset  size  field
//	0       8     physical offset before the conversion
//	8       8     physical offset after the conversion
//	16      4     CRC-32 of the first 16 bytes
package moved

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// File is the table's path in a store directory. RocketMQ ignores the file.
const File = layout.Moved

// RowSize is the length of one row in bytes.
const RowSize = 20

// AppendRow appends the row of one record to b.
func AppendRow(b []byte, old, now int64) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(old))
	b = binary.BigEndian.AppendUint64(b, uint64(now))
	return codec.AppendCRC(b, len(b)-16)
}

// Resolve returns the current physical offset of the record that was at old. It returns old if the store has no table,
// or the table has no such row.
func Resolve(fsys mappedfile.FS, old int64) (now int64, err error) {
	f, err := fsys.OpenFile(File, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return old, nil
	}
	if err != nil {
		return old, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return old, err
	}
	return Search(f, size, old)
}

// Search is [Resolve] for an open table of size bytes.
func Search(table io.ReaderAt, size, old int64) (int64, error) {
	var row [RowSize]byte
	for low, high := int64(0), size/RowSize; low < high; {
		middle := (low + high) / 2
		if n, err := table.ReadAt(row[:], middle*RowSize); n < RowSize {
			return old, fmt.Errorf("%s: %w", File, err)
		}
		_, whole := codec.CutCRC(row[:])
		switch at := int64(binary.BigEndian.Uint64(row[:])); {
		case !whole:
			return old, &mappedfile.CorruptError{File: File, Offset: middle * RowSize, Err: errors.New(
				"wrong checksum; restore the file, or look the message up by its key")}
		case at == old:
			return int64(binary.BigEndian.Uint64(row[8:])), nil
		case at < old:
			low = middle + 1
		default:
			high = middle
		}
	}
	return old, nil
}
