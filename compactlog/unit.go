package compactlog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

// UnitSize is the length of a unit in bytes.
const UnitSize = 46

// Unit points to one record.
//
//	offset  size  field        in the unit that ends a full file
//	0       8     Position     -1
//	8       4     Size         0
//	12      8     TagsCode     0
//	20      8     StoreTime    0
//	28      8     QueueOffset  0
//	36      2     always 1     0
//	38      8     -1 and 0     the same
type Unit struct {
	Position    int64 // of the record in its compaction log
	Size        int32
	TagsCode    int64
	StoreTime   int64 // ms
	QueueOffset int64
}

const (
	unitTrailer = "\x00\x01\xff\xff\xff\xff\x00\x00\x00\x00"
)

// DecodeUnit reads the unit at the start of b, and reports whether it can stand for a record.
func DecodeUnit(b []byte) (u Unit, ok bool) {
	if len(b) < UnitSize {
		return u, false
	}
	be := binary.BigEndian
	u = Unit{int64(be.Uint64(b)), int32(be.Uint32(b[8:])), int64(be.Uint64(b[12:])), int64(be.Uint64(b[20:])), int64(be.Uint64(b[28:]))}
	return u, u.Position >= 0 && u.Size >= commitlog.MinRecordSize && isOffset(u.QueueOffset) && string(b[36:UnitSize]) == unitTrailer
}

func isOffset(n int64) bool { return n >= 0 && n < math.MaxInt64/UnitSize }

// AppendTo appends the unit's bytes to b.
func (u Unit) AppendTo(b []byte) []byte {
	be := binary.BigEndian
	b = be.AppendUint32(be.AppendUint64(b, uint64(u.Position)), uint32(u.Size))
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, uint64(u.TagsCode)), uint64(u.StoreTime)), uint64(u.QueueOffset))
	return append(b, unitTrailer...)
}

func endUnit() []byte {
	b := Unit{Position: -1}.AppendTo(nil)
	b[37] = 0
	return b
}

// Key returns the key by which a record is compacted: its whole property KEYS. It returns nil if that is missing or blank.
func Key(r *commitlog.Record) []byte {
	if key := message.Lookup(r.Properties, message.PropertyKeys); len(bytes.TrimFunc(key, IsBlank)) > 0 {
		return key
	}
	return nil
}

// IsBlank reports whether a character is white space for RocketMQ. A key needs at least one other character.
func IsBlank(c rune) bool {
	if c < 0x1680 {
		return c >= '\t' && c <= '\r' || c >= 0x1c && c <= ' '
	}
	return c == 0x1680 || c >= 0x2000 && c <= 0x200a && c != 0x2007 || c == 0x2028 || c == 0x2029 || c == 0x205f || c == 0x3000
}

// Sizes are the lengths in bytes of a log file and of a queue file. All queues of a store share them.
type Sizes struct{ Log, Units int64 }

// leastRatio is how many times a log file is at least as long as a queue file.
const leastRatio = 5

// SizesFor returns the sizes that RocketMQ derives from compactionMappedFileSize and compactionCqMappedFileSize.
// Zero stands for their defaults, 100 and 10 MiB.
func SizesFor(log, units int64) (Sizes, error) {
	log = cmp.Or(log, 100<<20)
	units = cmp.Or(units, 10<<20)
	if units < 2*UnitSize || log < 0 || log > 1<<30 || units > 1<<28 {
		return Sizes{}, fmt.Errorf("compaction files of %d and %d bytes: want a queue file of %d bytes to 256 MiB, and a log file of up to 1 GiB",
			log, units, 2*UnitSize)
	}
	units -= units % UnitSize
	n, rest := log/units, log%units
	if rest == 0 || rest >= units/2 {
		n++
	}
	return Sizes{max(n, leastRatio) * units, units}, nil
}

// MaxRecord returns the size of the largest record that fits.
func (s Sizes) MaxRecord() int64 { return s.Log - commitlog.BlankSize }

// maxUnits leaves room for the end unit.
func (s Sizes) maxUnits() int { return int(s.Units/UnitSize) - 1 }
