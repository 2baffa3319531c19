// Package batchbody encodes and decodes the body of a batch. Clients send it in SEND_BATCH_MESSAGE, and a batch topic of 5.x
// stores it as it is.
package batchbody

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
)

// Item is one message of a batch's body:
//
//	size  field
//	4     total size, this field included
//	4     magic, 0; in a spread batch, the queue id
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
	QueueID    int32 // only in a spread batch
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
	for _, n := range [...]int{Overhead + len(i.Body) + len(i.Properties), int(i.QueueID), 0, int(i.Flag), len(i.Body)} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	b = binary.BigEndian.AppendUint16(append(b, i.Body...), uint16(len(i.Properties)))
	return append(b, i.Properties...)
}

// Decode returns the messages of a batch. Their bodies alias b.
func Decode(b []byte) ([]Item, error) {
	var items []Item
	for v, err := range Scan(b) {
		if err != nil {
			return nil, err
		}
		items = append(items, Item{v.Flag, v.Body, string(v.Properties), v.QueueID})
	}
	return items, nil
}

// View is an [Item] that aliases the body of its batch.
type View struct {
	Flag, QueueID    int32
	Body, Properties []byte
}

// Scan yields the messages of a batch. It stops after an error, which an empty batch has too.
func Scan(b []byte) iter.Seq2[View, error] {
	return func(yield func(View, error) bool) {
		if len(b) == 0 {
			yield(View{}, fmt.Errorf("%w: it is empty", errBatch))
		}
		for n, rest := 0, b; len(rest) > 0; n++ {
			item, size, err := decodeItem(rest)
			if n == maxBatch {
				err = fmt.Errorf("%w: more than %d messages", errBatch, maxBatch)
			} else if err != nil {
				err = fmt.Errorf("%w: message %d: %w", errBatch, n, err)
			}
			if !yield(item, err) || err != nil {
				return
			}
			rest = rest[size:]
		}
	}
}

var errLengths = errors.New("its lengths do not add up")

func decodeItem(b []byte) (item View, size int, err error) {
	if len(b) < Overhead {
		return item, 0, errLengths
	}
	total, length := int64(int32(binary.BigEndian.Uint32(b))), int64(int32(binary.BigEndian.Uint32(b[16:])))
	if total < Overhead || total > int64(len(b)) || length < 0 || length > total-Overhead {
		return item, 0, errLengths
	}
	item.QueueID, item.Flag = int32(binary.BigEndian.Uint32(b[4:])), int32(binary.BigEndian.Uint32(b[12:]))
	item.Body = b[BodyAt : BodyAt+length]
	rest := b[BodyAt+length : total]
	properties := int64(int16(binary.BigEndian.Uint16(rest)))
	if properties != int64(len(rest)-2) {
		return item, 0, errLengths
	}
	item.Properties = rest[2:]
	return item, int(total), nil
}
