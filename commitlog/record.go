package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"unsafe"

	"github.com/rocketstore/rocketstore/message"
)

// The magic codes.
const (
	MagicV1    uint32 = 0xDAA320A7
	MagicV2    uint32 = 0xDAA320AB // two-byte topic length, 5.1.0+
	MagicBlank uint32 = 0xCBD43194 // fills the end of a segment
)

// BlankSize is the length of a blank's header. At least that many bytes of a segment must remain after each record.
const BlankSize = 8

// Positions of fields that are read or filled in without decoding the whole record.
const (
	posMagic          = 4
	posBodyCRC        = 8
	posQueueID        = 12
	posFlag           = 16
	posQueueOffset    = 20
	posPhysicalOffset = 28
	posSysFlag        = 36
	posBornTimestamp  = 40
	posBornHost       = 48
	posStoreTimestamp = 56 // 12 later when the born host is IPv6
	posBody           = 88 // 12 later for each IPv6 host

	fixedSize = 4 + 4 + 4 + 4 + 4 + 8 + 8 + 4 + 8 + 8 + 8 + 8 + 4 + 8 + 4 + 1 + 2
	ipv6Extra = 12

	// MinRecordSize is the length of a version 1 record with IPv4 hosts and no body, topic or properties.
	MinRecordSize = fixedSize
)

// Record is one message as the commit log stores it.
//
//	position  size    field
//	0         4       Size: the whole record, this field included
//	4         4       Magic: DAA320A7 version 1, DAA320AB version 2
//	8         4       BodyCRC: CRC-32 of the body without its top bit, 0 for no body
//	12        4       QueueID
//	16        4       Flag: the producer's own
//	20        8       QueueOffset (of a prepared or rollback record of 3.1: number in the state table)
//	28        8       PhysicalOffset: where the record's first byte lies
//	36        4       SysFlag
//	40        8       BornTimestamp, ms
//	48        8 / 20  BornHost: address and 4-byte port; 20 bytes when SysFlag has bit 4
//	56        8       StoreTimestamp, ms
//	64        8 / 20  StoreHost; 20 bytes when SysFlag has bit 5
//	72        4       ReconsumeTimes
//	76        8       PreparedTransactionOffset
//	84        4 + n   body length and Body
//	88 + n    1 / 2   topic length (version 2: two bytes) and Topic
//	          2 + p   properties length, Properties, and the seal if there is one
//
// All fields are big-endian and signed. Positions are for IPv4 hosts and version 1.
type Record struct {
	Size                      int32
	Magic                     uint32
	BodyCRC                   uint32
	QueueID                   int32
	Flag                      int32
	QueueOffset               int64
	PhysicalOffset            int64
	SysFlag                   message.SysFlag
	BornTimestamp             int64
	BornHost                  message.Host
	StoreTimestamp            int64
	StoreHost                 message.Host
	ReconsumeTimes            int32
	PreparedTransactionOffset int64
	Body                      []byte
	Topic                     []byte
	Properties                []byte
	// Seal is the state of the record's seal. [Record.AppendTo] writes a new one for [Sealed] and [SealCopied].
	Seal Seal
}

// The reasons why a record is invalid. [Decode] wraps them.
var (
	ErrMagic = errors.New("no record: wrong magic")
	ErrSize  = errors.New("no record: its lengths do not add up")
	ErrCRC   = errors.New("body CRC does not match")
	ErrPlace = errors.New("record at another place than it says")
	ErrTorn  = errors.New("part of the record was never written")
)

// IsBlank reports whether b starts with the header of a blank, which ends a segment.
func IsBlank(b []byte) bool {
	return len(b) >= BlankSize && binary.BigEndian.Uint32(b[posMagic:]) == MagicBlank
}

// AppendBlank appends the 8-byte header of a blank whose total length is left.
func AppendBlank(b []byte, left int) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(left))
	return binary.BigEndian.AppendUint32(b, MagicBlank)
}

// Decode reads the record at the start of b. Body, Topic and Properties alias b. It fails for a wrong magic or length, but
// not for a checksum ([Record.Check]) or the physical offset. Errors match [ErrMagic] or [ErrSize].
func Decode(b []byte) (Record, error) {
	var r Record
	err := r.decode(b)
	if err == nil {
		r.readSeal(b[:r.Size], false)
	}
	return r, err
}

// decode is like Decode, but reuses r, and leaves the seal unread.
func (r *Record) decode(b []byte) error {
	at, err := r.decodeThroughBody(b)
	if err != nil {
		return err
	}
	return r.decodeTail(b, at)
}

// decodeChecked is like Decode, and optionally checks the body. It does so before reading the topic, to keep memory access
// sequential. On success, every field of r is set. trustsSeal skips the sum of a seal.
func (r *Record) decodeChecked(b []byte, checksBody, trustsSeal bool) (wrongBody, err error) {
	at, err := r.decodeThroughBody(b)
	if err != nil {
		return nil, err
	}
	if checksBody {
		wrongBody = r.CheckBody()
	}
	if err := r.decodeTail(b, at); err != nil {
		return nil, err
	}
	r.readSeal(b[:r.Size], trustsSeal)
	return wrongBody, nil
}

// decodeThroughBody decodes up to the end of the body and returns that position.
func (r *Record) decodeThroughBody(b []byte) (int, error) {
	if len(b) < BlankSize {
		return 0, fmt.Errorf("%w: %d bytes left", ErrSize, len(b))
	}
	r.Size = int32(binary.BigEndian.Uint32(b))
	r.Magic = binary.BigEndian.Uint32(b[posMagic:])
	topicWidth := 1
	switch r.Magic {
	case MagicV1:
	case MagicV2:
		topicWidth = 2
	default:
		return 0, fmt.Errorf("%w %08x", ErrMagic, r.Magic)
	}
	if int64(r.Size) < fixedSize || int64(r.Size) > int64(len(b)) {
		return 0, fmt.Errorf("%w: size %d, %d bytes left", ErrSize, r.Size, len(b))
	}
	b = b[:r.Size:r.Size]
	h, be := (*[posBody]byte)(b), binary.BigEndian
	r.BodyCRC = be.Uint32(h[posBodyCRC:])
	r.QueueID = int32(be.Uint32(h[posQueueID:]))
	r.Flag = int32(be.Uint32(h[posFlag:]))
	r.QueueOffset = int64(be.Uint64(h[posQueueOffset:]))
	r.PhysicalOffset = int64(be.Uint64(h[posPhysicalOffset:]))
	r.SysFlag = message.SysFlag(be.Uint32(h[posSysFlag:]))
	r.BornTimestamp = int64(be.Uint64(h[posBornTimestamp:]))
	at := posBody
	if r.SysFlag&ipv6Flags == 0 && len(b) >= fixedSize-1+topicWidth { // the usual case has fixed positions, which is much faster
		r.BornHost, r.StoreHost = ipv4Host([8]byte(h[posBornHost:])), ipv4Host([8]byte(h[posStoreTimestamp+8:]))
		r.StoreTimestamp = int64(be.Uint64(h[posStoreTimestamp:]))
	} else {
		bornIPv6, storeIPv6 := r.SysFlag.Has(message.FlagBornHostIPv6), r.SysFlag.Has(message.FlagStoreHostIPv6)
		if need := minSize(topicWidth, bornIPv6, storeIPv6); int(r.Size) < need {
			return 0, fmt.Errorf("%w: size %d, at least %d for its hosts", ErrSize, r.Size, need)
		}
		r.BornHost, _ = message.DecodeHost(b[posBornHost:], bornIPv6)
		at = posBornHost + r.BornHost.Size()
		r.StoreTimestamp = int64(be.Uint64(b[at:]))
		r.StoreHost, _ = message.DecodeHost(b[at+8:], storeIPv6)
		at += 8 + r.StoreHost.Size() + 16
	}
	rest := (*[16]byte)(b[at-16:])
	r.ReconsumeTimes = int32(be.Uint32(rest[0:]))
	r.PreparedTransactionOffset = int64(be.Uint64(rest[4:]))
	n := int64(int32(be.Uint32(rest[12:])))
	if n < 0 || n > int64(len(b)-at-topicWidth-2) {
		return 0, fmt.Errorf("%w: size %d, body length %d", ErrSize, r.Size, n)
	}
	r.Body = b[at : at+int(n) : at+int(n)]
	return at + int(n), nil
}

const ipv6Flags = message.FlagBornHostIPv6 | message.FlagStoreHostIPv6

func ipv4Host(b [8]byte) message.Host {
	return message.Host{Addr: netip.AddrFrom4([4]byte(b[:])), Port: int32(binary.BigEndian.Uint32(b[4:]))}
}

// decodeTail decodes the topic and the properties, which start at position at.
func (r *Record) decodeTail(b []byte, at int) error {
	b = b[:r.Size:r.Size]
	t := int(int8(b[at]))
	if r.Magic == MagicV2 {
		t = int(int16(binary.BigEndian.Uint16(b[at:])))
		at++
	}
	at++
	if t < 0 || t > len(b)-at-2 {
		return fmt.Errorf("%w: size %d, topic length %d", ErrSize, r.Size, t)
	}
	r.Topic = b[at : at+t : at+t]
	at += t
	p := int(int16(binary.BigEndian.Uint16(b[at:])))
	at += 2
	if p != len(b)-at {
		return fmt.Errorf("%w: size %d, properties length %d where %d bytes are left", ErrSize, r.Size, p, len(b)-at)
	}
	r.Properties = b[at:]
	return nil
}

func minSize(topicWidth int, bornIPv6, storeIPv6 bool) int {
	n := fixedSize - 1 + topicWidth
	if bornIPv6 {
		n += ipv6Extra
	}
	if storeIPv6 {
		n += ipv6Extra
	}
	return n
}

// Check tests the seal and the body's CRC; the error matches [ErrCRC].
func (r *Record) Check() error {
	if r.Seal == SealBroken {
		return ErrSeal
	}
	return r.CheckBody()
}

// CheckBody compares the body with its CRC; the error matches ErrCRC. A record without a body is not checked, as in Java.
func (r *Record) CheckBody() error {
	if len(r.Body) == 0 {
		return nil
	}
	if crc := message.CRC(r.Body); crc != r.BodyCRC {
		return fmt.Errorf("%w: %08x computed, %08x stored", ErrCRC, crc, r.BodyCRC)
	}
	return nil
}

// AppendTo appends the encoded record to b. It computes the size, the length fields and the seal, and writes all other fields
// unchanged. A broken seal stays broken. Magic selects the width of the topic length. The IPv6 bits of SysFlag must match the hosts.
func (r *Record) AppendTo(b []byte) []byte {
	m := message.Message{
		Topic: alias(r.Topic), QueueID: r.QueueID, Flag: r.Flag, ReconsumeTimes: r.ReconsumeTimes,
		PreparedTransactionOffset: r.PreparedTransactionOffset, Body: r.Body, Properties: message.Properties(alias(r.Properties)),
	}
	d := draft{
		m: &m, born: &r.BornHost, store: &r.StoreHost, size: r.EncodedSize(), magic: r.Magic, crc: r.BodyCRC, sysFlag: r.SysFlag,
		bornTime: r.BornTimestamp, storeTime: r.StoreTimestamp, queueOffset: r.QueueOffset, physicalOffset: r.PhysicalOffset,
		seal: r.SealBytes(),
	}
	b = d.appendTo(b)
	if r.Seal == SealBroken {
		record := b[len(b)-d.size:]
		if now, err := Decode(record); err == nil && now.Seal != SealBroken && now.Seal != Sealed { // a change has hidden the damage
			Reseal(record, SealBroken)
		}
	}
	return b
}

// alias returns b as a string without copying it. The string must not outlive a change of b.
func alias(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// EncodedSize returns the number of bytes that AppendTo appends.
func (r *Record) EncodedSize() int {
	return minSize(r.topicWidth(), r.BornHost.Is6(), r.StoreHost.Is6()) + len(r.Body) + len(r.Topic) + len(r.Properties) + r.SealBytes()
}

// topicWidth returns the bytes that state the length of the topic.
func (r *Record) topicWidth() int {
	if r.Magic == MagicV2 {
		return 2
	}
	return 1
}

// Message copies the record's message out of the mapping.
func (r *Record) Message() *message.Message {
	return &message.Message{
		Topic: string(r.Topic), QueueID: r.QueueID, Flag: r.Flag, SysFlag: r.SysFlag, BornTimestamp: r.BornTimestamp,
		BornHost: r.BornHost, StoreHost: r.StoreHost, ReconsumeTimes: r.ReconsumeTimes,
		PreparedTransactionOffset: r.PreparedTransactionOffset,
		Body:                      append([]byte(nil), r.Body...),
		Properties:                message.Properties(r.Properties),
	}
}

// Clone returns a deep copy, using one allocation.
func (r *Record) Clone() Record {
	c := *r
	b := make([]byte, 0, len(r.Body)+len(r.Topic)+len(r.Properties))
	for _, part := range []*[]byte{&c.Body, &c.Topic, &c.Properties} {
		from := len(b)
		b = append(b, *part...)
		*part = b[from:len(b):len(b)]
	}
	return c
}

// ID returns the record's offset message id.
func (r *Record) ID() string { return message.OffsetID(r.StoreHost, r.PhysicalOffset) }

// Header is [message.Message.Header]. The value is a copy, so it outlives the record's bytes.
func (r *Record) Header(name string) ([]byte, bool) {
	return message.Properties(r.Properties).Header(name)
}

// Headers is [message.Message.Headers]. Names and values are copies, so they outlive the record's bytes.
func (r *Record) Headers() iter.Seq2[string, []byte] {
	return message.Properties(r.Properties).Headers()
}

// isRecordMagic reports whether a magic is that of a record of either version. That of a blank is not.
func isRecordMagic(magic uint32) bool { return magic == MagicV1 || magic == MagicV2 }
