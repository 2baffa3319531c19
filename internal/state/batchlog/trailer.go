package batchlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/codec"
)

// Offset is a consumer offset that a batch sets.
type Offset struct {
	Topic, Group string
	QueueID      int32
	Offset       int64 // -1 removes the offset
	Before       int64 // the group's offset at the commit, or -1; a truncation goes back to it
}

// Trailer is what a batch stores besides its messages.
type Trailer struct {
	Window  int64 // how long the writer remembered ids, ms
	Offsets []Offset
	IDs     []string
}

// AppendTo appends the body of the trailer's record to b.
func (n *Trailer) AppendTo(b []byte) []byte {
	b = binary.AppendUvarint(append(b, version), uint64(n.Window))
	b = binary.AppendUvarint(b, uint64(len(n.Offsets)))
	for i := range n.Offsets {
		o := &n.Offsets[i]
		b = binary.AppendUvarint(appendText(appendText(b, o.Topic), o.Group), uint64(o.QueueID))
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(o.Offset)), uint64(o.Before)+1)
	}
	b = binary.AppendUvarint(b, uint64(len(n.IDs)))
	for _, id := range n.IDs {
		b = appendText(b, id)
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// CommitTime returns when the ids of a trailer's record were committed, in ms, and whether the record is a copy.
func CommitTime(r *commitlog.Record) (ms int64, moved bool) {
	if r.ReconsumeTimes > 0 {
		return r.BornTimestamp, true
	}
	return r.StoreTimestamp, false
}

// ErrTrailer matches the error for a body that is not a trailer.
var ErrTrailer = errors.New("not the note of a batch")

// DecodeTrailer decodes the body of a trailer's record. The result does not alias it.
func DecodeTrailer(body []byte) (Trailer, error) {
	r := codec.NewReader(body)
	if v := r.Uvarint(math.MaxInt8); v != version {
		return Trailer{}, fmt.Errorf("%w: version %d, want %d", ErrTrailer, v, version)
	}
	text := func() string { return string(r.Bytes(r.Uvarint(math.MaxInt32))) }
	n := Trailer{Window: int64(r.Uvarint(math.MaxInt64))}
	for left := r.Uvarint(math.MaxInt32); left > 0 && r.Err() == nil; left-- {
		o := Offset{
			Topic: text(), Group: text(), QueueID: int32(r.Uvarint(math.MaxInt32)),
			Offset: int64(r.Uvarint(math.MaxUint64)), Before: int64(r.Uvarint(math.MaxInt64+1) - 1),
		}
		r.Require(o.Offset >= -1)
		n.Offsets = append(n.Offsets, o)
	}
	for left := r.Uvarint(math.MaxInt32); left > 0 && r.Err() == nil; left-- {
		n.IDs = append(n.IDs, text())
	}
	if !r.Require(!r.More()) {
		return Trailer{}, fmt.Errorf("%w: %w", ErrTrailer, r.Err())
	}
	return n, nil
}
