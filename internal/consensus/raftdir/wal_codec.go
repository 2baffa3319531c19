package raftdir

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"
)

// codecID names the encoding of [appendLog] in a segment's header. It is raft-wal's CodecBinaryV1.
const codecID = 1

// appendLog appends the encoding of an entry to b. Numbers and lengths are unsigned varints.
//
//	Index, Term, Type
//	length and bytes of Data
//	length and bytes of Extensions
//	AppendedAt, as time.Time.AppendBinary writes it
func appendLog(b []byte, l *raft.Log) ([]byte, error) {
	b = binary.AppendUvarint(b, l.Index)
	b = binary.AppendUvarint(b, l.Term)
	b = binary.AppendUvarint(b, uint64(l.Type))
	b = append(binary.AppendUvarint(b, uint64(len(l.Data))), l.Data...)
	b = append(binary.AppendUvarint(b, uint64(len(l.Extensions))), l.Extensions...)
	return l.AppendedAt.AppendBinary(b)
}

// decodeLog is the reverse of [appendLog]. The entry does not alias b.
func decodeLog(b []byte, l *raft.Log) error {
	intact := true
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		intact = intact && n > 0
		b = b[max(n, 0):]
		return v
	}
	field := func() []byte {
		n := number()
		intact = intact && n <= uint64(len(b))
		if !intact || n == 0 {
			return nil
		}
		value := bytes.Clone(b[:n])
		b = b[n:]
		return value
	}
	l.Index = number()
	l.Term = number()
	l.Type = raft.LogType(number())
	l.Data = field()
	l.Extensions = field()
	if !intact {
		return errors.New("damaged length")
	}
	return l.AppendedAt.UnmarshalBinary(b)
}
