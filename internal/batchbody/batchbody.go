// Package batchbody encodes and decodes the body of a batch. Clients send it in SEND_BATCH_MESSAGE, and a batch topic of 5.x
// stores it as it is.
package batchbody

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Item is one message of a batch's body:
//
//	size  field
//	4     total size, this field included
//	4     magic, 0
//	4     body CRC, 0
//	4     flag
//	4     length of the body
//	…     body
//	2     length of the properties
//	…     properties
type Item struct {
	Flag       int32
	Body       []byte
	Properties string
}

// Overhead is the size of an item without body and properties. BodyAt is where its body starts.
const (
	Overhead = 22
	BodyAt   = 20
)

// maxBatch bounds the messages of one batch.
const maxBatch = 1 << 16

var errBatch = errors.New("bad batch body")

// AppendTo appends the item to a batch's body. Its properties must not exceed 32,767 bytes.
func (i *Item) AppendTo(b []byte) []byte {
	for _, n := range [...]int{Overhead + len(i.Body) + len(i.Properties), 0, 0, int(i.Flag), len(i.Body)} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	b = binary.BigEndian.AppendUint16(append(b, i.Body...), uint16(len(i.Properties)))
	return append(b, i.Properties...)
}

// Decode returns the messages of a batch. Their bodies alias b.
func Decode(b []byte) ([]Item, error) {
	var items []Item
	for len(b) > 0 {
		if len(items) == maxBatch {
			return nil, fmt.Errorf("%w: more than %d messages", errBatch, maxBatch)
		}
		item, size, err := decodeItem(b)
		if err != nil {
			return nil, fmt.Errorf("%w: message %d: %w", errBatch, len(items), err)
		}
		items = append(items, item)
		b = b[size:]
	}
	if len(items) == 0 {
		return nil, fmt.Errorf("%w: it is empty", errBatch)
	}
	return items, nil
}

var errLengths = errors.New("its lengths do not add up")

func decodeItem(b []byte) (item Item, size int, err error) {
	if len(b) < Overhead {
		return item, 0, errLengths
	}
	total, length := int64(int32(binary.BigEndian.Uint32(b))), int64(int32(binary.BigEndian.Uint32(b[16:])))
	if total < Overhead || total > int64(len(b)) || length < 0 || length > total-Overhead {
		return item, 0, errLengths
	}
	item.Flag = int32(binary.BigEndian.Uint32(b[12:]))
	item.Body = b[BodyAt : BodyAt+length]
	rest := b[BodyAt+length : total]
	properties := int64(int16(binary.BigEndian.Uint16(rest)))
	if properties != int64(len(rest)-2) {
		return item, 0, errLengths
	}
	item.Properties = string(rest[2:])
	return item, int(total), nil
}
