package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Kind says what an entry does.
type Kind byte

// The kinds of entries.
const (
	Trim        Kind = 1 + iota // removes the earlier messages of a queue below the queue offset Before
	DeleteTopic                 // removes the earlier messages of a topic, and those that wait for it
	SetValue
	DeleteValue
)

// Entry is one change to a [Table].
//
//	field    bytes
//	Kind     1
//	Name     a length and its bytes
//	QueueID  a number
//	Before   a number
//	Value    a length and its bytes
//
// Numbers and lengths are signed varints as in encoding/binary. The body of a record is the byte 1 and a row of entries.
type Entry struct {
	Kind    Kind
	Name    string // a topic, or the key of a value
	QueueID int32
	Before  int64
	Value   string
	At      int64 // physical offset of the entry's record
}

// ByMaxAge is the Value of a trim that stands in for the deletion of an aged segment.
const ByMaxAge = "age"

const version = 1

// entryOverhead is the most bytes that an entry needs besides its name and its value, in a record or in a file.
const entryOverhead = 32

// Size returns an upper limit for the bytes of the entry.
func (e *Entry) Size() int64 { return int64(entryOverhead + len(e.Name) + len(e.Value)) }

// String describes the entry for people. It holds users' keys as they are, so the caller must escape it.
func (e Entry) String() string {
	switch e.Kind {
	case Trim:
		return fmt.Sprintf("%s/%d trimmed to %d", e.Name, e.QueueID, e.Before)
	case DeleteTopic:
		return "topic " + e.Name + " deleted"
	case SetValue:
		return `value "` + e.Name + `" set to ` + strconv.Itoa(len(e.Value)) + " bytes"
	}
	return `value "` + e.Name + `" deleted`
}

// AppendBody appends the body of a record to b.
func AppendBody(b []byte, entries []Entry) []byte {
	b = append(b, version)
	for i := range entries {
		b = entries[i].appendTo(b)
	}
	return b
}

func (e *Entry) appendTo(b []byte) []byte {
	b = append(binary.AppendVarint(append(b, byte(e.Kind)), int64(len(e.Name))), e.Name...)
	b = binary.AppendVarint(binary.AppendVarint(b, int64(e.QueueID)), e.Before)
	return append(binary.AppendVarint(b, int64(len(e.Value))), e.Value...)
}

// Position names one record of the catalog.
type Position struct {
	At   int64 // its physical offset, or -1 for none
	Next int64 // the queue offset after it
	Sum  int64 // tells it from another record at that place
}

// Record is a decoded record of the catalog.
type Record struct {
	Position
	Entries []Entry
}

// Is reports whether r belongs to the catalog.
func Is(r *commitlog.Record) bool { return string(r.Topic) == names.CatalogTopic }

// ErrInvalid matches the error for a record or a file that cannot be decoded.
var ErrInvalid = errors.New("invalid list of trims, deleted topics and values")

// Decode decodes a record of the catalog. The result does not alias it.
func Decode(r *commitlog.Record) (Record, error) {
	out := Record{Position: Position{r.PhysicalOffset, r.QueueOffset + 1, (r.StoreTimestamp<<20 ^ int64(r.BodyCRC)) & math.MaxInt64}}
	d := codec.NewReader(r.Body)
	for d.Byte(version, version); d.More(); {
		out.Entries = append(out.Entries, readEntry(&d, r.PhysicalOffset))
	}
	if err := d.Err(); err != nil {
		return Record{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return out, nil
}

func readEntry(d *codec.Reader, at int64) Entry {
	text := func() string { return string(d.Bytes(uint64(d.Varint(0, math.MaxInt32)))) }
	return Entry{Kind(d.Byte(1, byte(DeleteValue))), text(), int32(d.Varint(0, math.MaxInt32)), d.Varint(0, math.MaxInt64), text(), at}
}
