package client

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/compress"
	"github.com/rocketstore/rocketstore/message"
)

// ErrRecord means that a broker sent a malformed record or a body with a wrong CRC.
var ErrRecord = errors.New("invalid message record")

const (
	magicV1, magicV2 = 0xDAA320A7, 0xDAA320AB
	// recordFixed is the size of the smallest record: version 1, IPv4 hosts, empty variable fields.
	recordFixed = 4 + 4 + 4 + 4 + 4 + 8 + 8 + 4 + 8 + 8 + 8 + 8 + 4 + 8 + 4 + 1 + 2
)

// DecodeRecords yields the consecutive records in the body of a pull, query or transaction check. It decompresses bodies
// up to maxBody bytes. No message refers to b. Flags and BodyCRC stay as stored.
//
// A malformed record ends the sequence with a nil message and [ErrRecord]. If a body has a wrong CRC or cannot be
// decompressed, the stored message is yielded with an error and the sequence continues.
func DecodeRecords(b []byte, maxBody int) iter.Seq2[*message.Received, error] {
	return func(yield func(*message.Received, error) bool) {
		d := decoder{left: CountRecords(b)}
		for at := 0; at < len(b); {
			m, body, err := d.decode(b[at:])
			if err != nil {
				yield(nil, fmt.Errorf("%w: byte %d of %d: %w", ErrRecord, at, len(b), err))
				return
			}
			at += int(m.StoreSize)
			if !yield(m, d.openBody(m, body, maxBody)) {
				return
			}
		}
	}
}

// CountRecords returns how many records b has, by their sizes alone.
func CountRecords(b []byte) (n int) {
	for ; len(b) >= recordFixed; n++ {
		size := int64(binary.BigEndian.Uint32(b))
		if size < recordFixed || size > int64(len(b)) {
			break
		}
		b = b[size:]
	}
	return n
}

// messagesAtOnce is how many messages, and the bodies and properties of how many, share one allocation; see BenchmarkDecodeRecords. It is
// small, because a program that keeps one message or one id keeps its neighbours too.
const messagesAtOnce = 32

// decoder makes the messages of one response.
type decoder struct {
	left       int // records that are not decoded yet
	messages   []message.Received
	bodies     []byte // room for further bodies
	properties strings.Builder
	topic      string // of the last record
}

func (d *decoder) newMessage() *message.Received {
	if len(d.messages) == 0 {
		d.messages = make([]message.Received, min(max(d.left, 1), messagesAtOnce))
	}
	m := &d.messages[0]
	d.messages, d.left = d.messages[1:], d.left-1
	return m
}

// maxShared limits the bytes of an allocation that several bodies, or the properties of several messages, share.
const maxShared = 16 << 10

// roomFor returns how many bytes to allocate for a field of the newest message. The next messages probably need as many each.
func (d *decoder) roomFor(field []byte) int {
	return len(field) * min(1+len(d.messages), max(1, maxShared/len(field)))
}

// keepProperties returns a copy of the properties of the newest message.
func (d *decoder) keepProperties(properties []byte) message.Properties {
	if b := &d.properties; b.Cap()-b.Len() < len(properties) {
		b.Reset()
		b.Grow(d.roomFor(properties))
	}
	from := d.properties.Len()
	d.properties.Write(properties)
	return message.Properties(d.properties.String()[from:])
}

// withoutSeal drops a last item that is no property but a store's checksum; see commitlog.Seal. The broker has checked it.
func withoutSeal(properties []byte) []byte {
	const size = 14
	at := len(properties) - size
	if at < 0 || at > 0 && properties[at-1] != 0x02 {
		return properties
	}
	switch lead := properties[at]; {
	case lead != '~' && lead != '!', bytes.IndexByte(properties[at:], 0x01) >= 0:
		return properties
	case lead == '!' && at > 0: // the separator came with the seal
		return properties[:at-1]
	}
	return properties[:at]
}

// keepBody returns a copy of the body of the newest message. An append to it cannot reach the next body.
func (d *decoder) keepBody(body []byte) []byte {
	n := len(body)
	switch {
	case n == 0:
		return []byte{}
	case n > maxShared/2:
		return bytes.Clone(body)
	case n > len(d.bodies):
		d.bodies = make([]byte, d.roomFor(body))
	}
	kept := d.bodies[:n:n]
	d.bodies = d.bodies[n:]
	copy(kept, body)
	return kept
}

// openBody checks the stored body of the newest message. The message gets the decompressed body, or else a copy.
func (d *decoder) openBody(m *message.Received, stored []byte, maxBody int) error {
	if crc := message.CRC(stored); len(stored) > 0 && crc != m.BodyCRC {
		m.Body = d.keepBody(stored)
		return fmt.Errorf("%w: message %s: body CRC %08x, computed %08x", ErrRecord, m.OffsetID(), m.BodyCRC, crc)
	}
	if m.SysFlag.Compression() == "" {
		m.Body = d.keepBody(stored)
		return nil
	}
	plain, err := Decompress(stored, m.SysFlag, maxBody)
	if err != nil {
		m.Body = d.keepBody(stored)
		return fmt.Errorf("message %s: %w", m.OffsetID(), err)
	}
	m.Body = plain
	return nil
}

// fieldReader reads fields from the front of b. After the first truncated field, short is true and all reads return zero.
type fieldReader struct {
	b     []byte
	short bool
}

func (r *fieldReader) next(n int64) []byte {
	if r.short || n < 0 || n > int64(len(r.b)) {
		r.short = true
		return nil
	}
	head := r.b[:n:n]
	r.b = r.b[n:]
	return head
}

func (r *fieldReader) int8() int8 {
	if b := r.next(1); b != nil {
		return int8(b[0])
	}
	return 0
}

func (r *fieldReader) int16() int16 {
	if b := r.next(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (r *fieldReader) int32() int32 {
	if b := r.next(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (r *fieldReader) int64() int64 {
	if b := r.next(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

func (r *fieldReader) host(ipv6 bool) message.Host {
	n := int64(8)
	if ipv6 {
		n = 20
	}
	h, err := message.DecodeHost(r.next(n), ipv6)
	if err != nil {
		r.short = true
	}
	return h
}

// decode returns the message of the first record without its body, and the stored body, which aliases b.
func (d *decoder) decode(b []byte) (m *message.Received, body []byte, err error) {
	r := fieldReader{b: b}
	size := r.int32()
	if r.short || size < recordFixed || int64(size) > int64(len(b)) {
		return nil, nil, fmt.Errorf("size %d, %d bytes left", size, len(b))
	}
	r.b = b[4:size:size]
	magic := uint32(r.int32())
	if magic != magicV1 && magic != magicV2 {
		return nil, nil, fmt.Errorf("magic %08x", magic)
	}
	m = d.newMessage()
	m.StoreSize, m.BodyCRC = size, uint32(r.int32())
	m.QueueID, m.Flag = r.int32(), r.int32()
	m.QueueOffset, m.PhysicalOffset = r.int64(), r.int64()
	m.SysFlag = message.SysFlag(r.int32())
	m.BornTimestamp = r.int64()
	m.BornHost = r.host(m.SysFlag.Has(message.FlagBornHostIPv6))
	m.StoreTimestamp = r.int64()
	m.StoreHost = r.host(m.SysFlag.Has(message.FlagStoreHostIPv6))
	m.ReconsumeTimes, m.PreparedTransactionOffset = r.int32(), r.int64()
	body = r.next(int64(r.int32()))
	var topic []byte
	if magic == magicV1 {
		topic = r.next(int64(r.int8()))
	} else {
		topic = r.next(int64(r.int16()))
	}
	if string(topic) != d.topic {
		d.topic = string(topic)
	}
	m.Topic, m.Properties = d.topic, d.keepProperties(withoutSeal(r.next(int64(r.int16()))))
	if r.short || len(r.b) != 0 {
		return nil, nil, fmt.Errorf("size %d: its lengths do not add up", size)
	}
	return m, body, nil
}

// ErrCompressed means that a body cannot be decompressed.
var ErrCompressed = errors.New("compressed body")

// Decompress decompresses a body according to its flags. Without [message.FlagCompressed] it returns the body itself. It
// rejects results larger than limit bytes. Errors match [ErrCompressed].
func Decompress(body []byte, flag message.SysFlag, limit int) ([]byte, error) {
	kind := flag.Compression()
	if kind == "" {
		return body, nil
	}
	plain, err := compress.Unpack(kind, body, limit)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCompressed, kind, err)
	}
	return plain, nil
}
