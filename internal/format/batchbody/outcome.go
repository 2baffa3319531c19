package batchbody

import (
	"encoding/binary"
	"errors"
)

// MaxSpread bounds the messages of a spread batch, whose items name their own queues.
const MaxSpread = 4096

// Outcome is the result of one message of a spread batch. The body of the response has one for each message, in their order:
//
//	size  field
//	8     queue offset of a stored message; -1 for a refused one, which alone has the other fields
//	2     response code
//	1     1 if the broker does not lead its group, else 0
//	2     length of the remark, at most 512
//	…     remark
type Outcome struct {
	QueueOffset int64
	Refusal     *Refusal // nil for a stored message
}

// Refusal is what the broker would have answered to the message alone.
type Refusal struct {
	Code     uint16
	Follower bool
	Remark   string
}

const maxRemark = 512

var errOutcomes = errors.New("the outcomes do not match the batch")

// AppendTo appends the outcome to the body of a response. It cuts a long remark.
func (o Outcome) AppendTo(b []byte) []byte {
	r := o.Refusal
	if r == nil {
		return binary.BigEndian.AppendUint64(b, uint64(o.QueueOffset))
	}
	b = append(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(b, ^uint64(0)), r.Code), 0)
	if r.Follower {
		b[len(b)-1] = 1
	}
	remark := r.Remark[:min(len(r.Remark), maxRemark)]
	return append(binary.BigEndian.AppendUint16(b, uint16(len(remark))), remark...)
}

// DecodeOutcomes fills a list from the body of a response, which must have exactly that many outcomes. They do not alias b.
func DecodeOutcomes(list []Outcome, b []byte) error {
	for i := range list {
		if len(b) < 8 {
			return errOutcomes
		}
		offset := int64(binary.BigEndian.Uint64(b))
		b = b[8:]
		if offset >= 0 {
			list[i] = Outcome{QueueOffset: offset}
			continue
		}
		if offset != -1 || len(b) < 5 || b[2] > 1 {
			return errOutcomes
		}
		n := int(binary.BigEndian.Uint16(b[3:]))
		if n > min(len(b)-5, maxRemark) {
			return errOutcomes
		}
		list[i] = Outcome{Refusal: &Refusal{binary.BigEndian.Uint16(b), b[2] == 1, string(b[5 : 5+n])}}
		b = b[5+n:]
	}
	if len(b) > 0 {
		return errOutcomes
	}
	return nil
}
