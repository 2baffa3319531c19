package transfer

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
)

// MaxRecord is the size in bytes of the largest record that can be imported. It allows for a body of 64 MiB, which is
// 16 times RocketMQ's default limit.
const MaxRecord = 64<<20 + 128<<10

// ErrTooLarge reports a record above [MaxRecord].
var ErrTooLarge = errors.New("the message exceeds the import limit of 64 MiB")

// Record is a record of an export, with the edits of its line applied.
type Record struct {
	commitlog.Record
	// Number is the record's position in the input, from 0.
	Number int64

	moved  bool // an edit changed the topic or queue, so QueueOffset means nothing
	hasCRC bool // the last property is the CRC of the whole record (5.x)

	stillPacked bool // a batch record of 5.x whose body is no list of messages

	timer     TimerState // also of a delayed message
	due       int64      // of a delayed message, if its line has that
	compacted bool       // its line says so of its topic
	inFile    int64      // where a spool has it
	before    int64      // of an archived record: the physical offset of the next record of the log
}

// AppendTo appends the record's bytes to b. It recomputes the CRC of the whole record if the record has one.
func (r *Record) AppendTo(b []byte) []byte {
	start := len(b)
	b = r.Record.AppendTo(b)
	if r.hasCRC {
		b = append(b[:start], commitlog.AppendPropertyCRC(b[start:len(b)-commitlog.PropertyCRCSize])...)
	}
	return b
}

// decodeChecked decodes a record and verifies its checksums. The result aliases b.
func decodeChecked(b []byte) (r Record, err error) {
	if len(b) > MaxRecord {
		return r, ErrTooLarge
	}
	if r.Record, err = commitlog.Decode(b); err != nil {
		return r, err
	}
	if int(r.Size) != len(b) {
		return r, fmt.Errorf("%w: size %d, but there are %d bytes", commitlog.ErrSize, r.Size, len(b))
	}
	_, _, r.hasCRC = commitlog.PropertyCRC(b)
	return r, cmp.Or(commitlog.VerifyPropertyCRC(b), r.Check())
}
