package tiered

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// The magic codes and sizes of an index file.
const (
	MagicSealed uint32 = 0xBCC50285
	MagicInUse  uint32 = 0xBCC50289

	IndexHeaderSize = 28
	SlotSize        = 8
	ItemSize        = 28
	LocalItemSize   = 32
)

// Index describes an index file: a header, slots and items, all big-endian.
//
//	header  Magic 4, Begin 8, End 8, UsedSlots 4, Items 4
//	slot    uploaded: first byte 4, length 4. Local: number of the newest item 4, zeros 4
//	item    Hash 4, TopicID 4, QueueID 4, Position 8, Size 4, Seconds 4. Local: also Previous 4
//
// A local file lies in [IndexDir]. It has room for more items, and its item 0 is unused.
type Index struct {
	Magic            uint32
	Begin, End       int64 // ms; messages may be older than Begin
	UsedSlots, Items int32
	Slots            int64 // inferred; 0 for a local file without items
	Local            bool

	file string
}

// Item leads from a key to a record.
type Item struct {
	At                     int64 // byte in the file
	Hash, TopicID, QueueID int32
	Position               int64
	Size                   int32
	Seconds                int32 // from Index.Begin to the store time
	Previous               int32 // number of the item before it in its slot
}

func int32At(b []byte, at int) int32 { return int32(binary.BigEndian.Uint32(b[at:])) }
func int64At(b []byte, at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }

// ReadIndex reads the header of a file and infers its shape. Damage is a [*mappedfile.CorruptError].
func ReadIndex(file string, r io.ReaderAt, size int64, local bool) (Index, error) {
	x, b := Index{Local: local, file: file}, make([]byte, IndexHeaderSize)
	if size < IndexHeaderSize {
		return x, x.corrupt(0, "%d bytes are too few for an index", size)
	}
	if err := x.fill(io.NewSectionReader(r, 0, size), b); err != nil {
		return x, err
	}
	x.Magic, x.Begin, x.End, x.UsedSlots, x.Items = uint32(int32At(b, 0)), int64At(b, 4), int64At(b, 12), int32At(b, 20), int32At(b, 24)
	var err error
	switch {
	case x.Magic != MagicSealed && x.Magic != MagicInUse:
		return x, x.corrupt(0, "magic %08X, expected %08X or %08X", x.Magic, MagicSealed, MagicInUse)
	case local && x.Items == 0:
		return x, nil
	case local:
		x.Slots, err = x.inferSlots(r, size)
	default: // the first slot points to the first item
		err = x.fill(io.NewSectionReader(r, IndexHeaderSize, 4), b[:min(4, size-IndexHeaderSize)])
		x.Slots = (int64(int32At(b, 0)) - IndexHeaderSize) / SlotSize
	}
	if err != nil {
		return x, err
	}
	end := x.itemAt(int64(x.Items) + 1)
	leavesRoom := local && end < size // an uploaded file ends with its last item
	fitsSize := end == size || leavesRoom
	if x.Items < 0 || x.Slots <= 0 || !fitsSize {
		return x, x.corrupt(24, "%d slots and %d items do not fit a file of %d bytes", x.Slots, x.Items, size)
	}
	return x, nil
}

// inferSlots finds the first item of a local file. Every second word before it is zero, and items fill the rest of the file.
func (x *Index) inferSlots(r io.ReaderAt, size int64) (int64, error) {
	in, b := buffered(r, IndexHeaderSize, size), make([]byte, SlotSize)
	for at := int64(IndexHeaderSize); at+SlotSize <= size; at += SlotSize {
		if err := x.fill(in, b); err != nil || int32At(b, 4) != 0 {
			items := (size-at+LocalItemSize-1)/LocalItemSize + 1
			return (size - items*LocalItemSize - IndexHeaderSize) / SlotSize, err
		}
	}
	return 0, nil
}

// itemAt returns the first byte of an item. Numbers begin at 1.
func (x *Index) itemAt(number int64) int64 {
	if x.Local {
		return IndexHeaderSize + x.Slots*SlotSize + number*LocalItemSize
	}
	return IndexHeaderSize + x.Slots*SlotSize + (number-1)*ItemSize
}

// Scan visits all items in file order, until visit returns false.
func (x *Index) Scan(r io.ReaderAt, visit func(Item) bool) error {
	return x.scan(r, x.itemAt(1), x.itemAt(int64(x.Items)+1), visit)
}

func (x *Index) scan(r io.ReaderAt, from, to int64, visit func(Item) bool) error {
	in, b, size := buffered(r, from, to), make([]byte, LocalItemSize), x.itemAt(1)-x.itemAt(0)
	for at := from; at < to; at += size {
		err := x.fill(in, b[:size])
		item := Item{at, int32At(b, 0), int32At(b, 4), int32At(b, 8), int64At(b, 12), int32At(b, 20), int32At(b, 24), int32At(b, 28)}
		if err != nil || !visit(item) {
			return err
		}
	}
	return nil
}

// Lookup visits the items with a hash, newest first, until visit returns false. See [KeyHash].
func (x *Index) Lookup(r io.ReaderAt, hash int32, visit func(Item) bool) error {
	if x.Items == 0 || hash < 0 {
		return nil
	}
	at, b := IndexHeaderSize+int64(hash)%x.Slots*SlotSize, make([]byte, SlotSize)
	if err := x.fill(io.NewSectionReader(r, at, SlotSize), b); err != nil {
		return err
	}
	first, length := int64(int32At(b, 0)), int64(int32At(b, 4))
	if x.Local {
		return x.follow(r, first, func(i Item) bool { return i.Hash != hash || visit(i) })
	}
	skip := first - x.itemAt(1)
	if min(skip, length) < 0 || skip%ItemSize != 0 || length%ItemSize != 0 || skip+length > int64(x.Items)*ItemSize {
		return x.corrupt(at, "the slot names %d bytes at %d, which are not items", length, first)
	}
	return x.scan(r, first, first+length, func(i Item) bool { return i.Hash != hash || visit(i) })
}

// follow visits a chain of a local file. A running broker may have added items since the header was read.
func (x *Index) follow(r io.ReaderAt, number int64, visit func(Item) bool) error {
	for number > 0 {
		var item Item
		if err := x.scan(r, x.itemAt(number), x.itemAt(number+1), func(i Item) bool { item = i; return true }); err != nil || !visit(item) {
			return err
		}
		if int64(item.Previous) >= number {
			return x.corrupt(item.At, "item %d follows item %d, which is not older", number, item.Previous)
		}
		number = int64(item.Previous)
	}
	return nil
}

func buffered(r io.ReaderAt, from, to int64) io.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(r, from, to-from), int(min(to-from, maxWindow)))
}

func (x *Index) fill(r io.Reader, b []byte) error {
	_, err := io.ReadFull(r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return x.corrupt(0, "the index points past its end")
	} else if err != nil {
		return fmt.Errorf("read %s: %w", x.file, err)
	}
	return nil
}

func (x *Index) corrupt(at int64, format string, args ...any) error {
	return &mappedfile.CorruptError{File: x.file, Offset: at, Err: fmt.Errorf(format, args...)}
}
