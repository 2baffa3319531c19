package messaging

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
)

// A receipt handle is these big-endian fields in URL-safe base 64:
//
//	offset  size  field
//	0       1     version, 1
//	1       1     Source, plus 128 if Ordered
//	2       4     scope: a hash of the broker's name, the group and the topic
//	6       4     QueueID
//	10      8     Offset
//	18      8     Time
//	26      8     Invisible
const (
	receiptVersion = 1
	receiptSize    = 34
	receiptText    = (receiptSize*8 + 5) / 6
	orderedBit     = 128
)

// scopeOf returns the hash that keeps a handle from settling a message of another broker, group or topic.
func (s *Service) scopeOf(x *call) uint32 {
	h := uint32(2166136261) // FNV-1a; Java's hash collides for names like Aa and BB
	for _, part := range [...]string{s.core.Settings().Name, "@", x.group, "@", x.topic} {
		for i := range len(part) {
			h = (h ^ uint32(part[i])) * 16777619
		}
	}
	return h
}

func formatReceipt(r core.Receipt, scope uint32) string {
	b := [receiptSize]byte{receiptVersion, byte(r.Source)}
	if r.Ordered {
		b[1] |= orderedBit
	}
	binary.BigEndian.PutUint32(b[2:], scope)
	binary.BigEndian.PutUint32(b[6:], uint32(r.QueueID))
	binary.BigEndian.PutUint64(b[10:], uint64(r.Offset))
	binary.BigEndian.PutUint64(b[18:], uint64(r.Time))
	binary.BigEndian.PutUint64(b[26:], uint64(r.Invisible))
	var text [receiptText]byte
	base64.RawURLEncoding.Encode(text[:], b[:])
	return string(text[:])
}

var (
	errUnreadable = refusal.Expired.Errorf("unreadable receipt handle: use the one from the last receive or change of the invisible time")
	errForeign    = refusal.Expired.Errorf("the receipt handle belongs to another broker, group or topic")
)

func parseReceipt(text string, scope uint32) (core.Receipt, error) {
	if len(text) != receiptText {
		return core.Receipt{}, errUnreadable
	}
	var b [receiptSize]byte
	n, err := base64.RawURLEncoding.Decode(b[:], []byte(text))
	r := core.Receipt{
		Source: int8(b[1] &^ orderedBit), Ordered: b[1]&orderedBit != 0, QueueID: int32(binary.BigEndian.Uint32(b[6:])),
		Offset: int64(binary.BigEndian.Uint64(b[10:])), Time: int64(binary.BigEndian.Uint64(b[18:])), Invisible: int64(binary.BigEndian.Uint64(b[26:])),
	}
	wellFormed := err == nil && n == receiptSize && b[0] == receiptVersion
	inRange := r.Source <= 2 && r.QueueID >= 0 && r.Offset >= 0
	switch {
	case !wellFormed || !inRange:
		return core.Receipt{}, errUnreadable
	case binary.BigEndian.Uint32(b[2:]) != scope:
		return core.Receipt{}, errForeign
	}
	return r, nil
}
