package commitlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/message"
)

// PropertyCRCSize is the length in bytes of the optional last property of RocketMQ 5.2.0 and later: name, 0x01, ten
// digits, 0x02.
const PropertyCRCSize = len(message.PropertyCRC32) + 1 + propertyCRCDigits + 1

const propertyCRCDigits = 10

// PropertyCRC returns the stored and the computed value of a record's __CRC32# property. They are equal in an intact
// record. It returns false if the record does not end with that property.
//
// The value is the CRC-32 of all preceding bytes without its top bit, stored least significant digit first. For invalid
// digits, stored is 0xFFFFFFFF, which never matches.
func PropertyCRC(record []byte) (stored, computed uint32, ok bool) {
	at := len(record) - PropertyCRCSize
	if at < MinRecordSize || record[len(record)-1] != 0x02 {
		return 0, 0, false
	}
	property := record[at:]
	if string(property[:len(message.PropertyCRC32)]) != message.PropertyCRC32 || property[len(message.PropertyCRC32)] != 0x01 {
		return 0, 0, false
	}
	// The same bytes could be the end of another value, or lie after the properties.
	if !endsProperties(record, at) {
		return 0, 0, false
	}
	digits := property[len(message.PropertyCRC32)+1 : PropertyCRCSize-1]
	return parseReversed(digits), message.CRC(record[:at]), true
}

// CheckPropertyCRC makes reads that check the body's CRC also check the CRC property of a record that has one. Call it
// before the log is in use. It is not the default, because it costs a second pass over each body.
func (l *Log) CheckPropertyCRC() { l.propertyCRC = true }

// VerifyPropertyCRC returns an error that matches [ErrCRC] if a whole record has a CRC property that shows damage. The digits of
// its original show none, in a copy that RocketMQ has made.
func VerifyPropertyCRC(record []byte) error {
	if stored, computed, ok := PropertyCRC(record); ok && stored != computed && !isStale(record, stored, computed) {
		return propertyCRCError{stored, computed}
	}
	return nil
}

type propertyCRCError struct{ stored, computed uint32 }

func (e propertyCRCError) Error() string {
	return fmt.Sprintf("CRC of the record does not match its property: %08x computed, %08x stored", e.computed, e.stored)
}

func (propertyCRCError) Is(target error) bool { return target == ErrCRC }

// endsProperties reports whether one of the record's properties starts at position at.
func endsProperties(record []byte, at int) bool {
	r, err := Decode(record)
	if err != nil || int(r.Size) != len(record) || r.Seal != Unsealed {
		return false
	}
	start := len(record) - len(r.Properties)
	followsSeparator := at > start && record[at-1] == 0x02
	return at == start || followsSeparator
}

func parseReversed(digits []byte) uint32 {
	n := uint64(0)
	for _, c := range slices.Backward(digits) {
		if c < '0' || c > '9' {
			return math.MaxUint32
		}
		n = 10*n + uint64(c-'0')
	}
	return uint32(min(n, math.MaxUint32))
}

// AppendPropertyCRC appends the __CRC32# property to an otherwise complete record. The record's size and properties length
// must already include [PropertyCRCSize]. Any other properties must end with 0x02.
func AppendPropertyCRC(record []byte) []byte {
	n := message.CRC(record)
	record = append(record, message.PropertyCRC32+"\x01"...)
	for range propertyCRCDigits {
		record = append(record, '0'+byte(n%10))
		n /= 10
	}
	return append(record, 0x02)
}

// reservedCRC is the property before its digits are known.
const reservedCRC = message.PropertyCRC32 + "\x01" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" + "\x02"

// ReservePropertyCRC adds a placeholder for the __CRC32# property to the record at b[from:]. [Log.Append] fills in the
// digits. If the properties have no room, the error matches [ErrMessageIllegal].
func ReservePropertyCRC(b []byte, from int) ([]byte, error) {
	r, err := Decode(b[from:])
	if err != nil {
		return b, err
	}
	if _, _, ok := PropertyCRC(b[from:]); ok { // a record that is stored again already has one
		return append(b[:len(b)-PropertyCRCSize], reservedCRC...), nil
	}
	b = b[:len(b)-r.SealBytes()] // the property replaces it
	properties, lengthAt := len(r.Properties), len(b)-len(r.Properties)-2
	if properties > 0 && b[len(b)-1] != 0x02 {
		b = append(b, 0x02)
		properties++
	}
	properties += PropertyCRCSize
	if properties > math.MaxInt16 {
		return b, &LimitError{What: "properties", Size: int64(properties), Limit: math.MaxInt16}
	}
	b = append(b, reservedCRC...)
	binary.BigEndian.PutUint16(b[lengthAt:], uint16(properties))
	binary.BigEndian.PutUint32(b[from:], uint32(len(b)-from))
	return b, nil
}

// Protect gives the record at b[from:] a checksum of all its bytes. Call it on each record before [Log.Append]. That checksum is
// a [Seal], except in the copy of a record that has the CRC property.
//
// Without one, recovery could take zero bytes in the properties for a torn write. If such properties have no room, the error matches
// [ErrMessageIllegal].
func Protect(b []byte, from int) ([]byte, error) {
	r, err := Decode(b[from:])
	if err != nil {
		return b, err
	}
	_, _, hadCRC := PropertyCRC(b[from:])
	switch {
	case hadCRC, sealSize(r.Properties) == 0 && bytes.IndexByte(r.Properties, 0) >= 0:
		return ReservePropertyCRC(b, from)
	case r.SealBytes() > 0:
		return b, nil
	}
	return ReserveSeal(b, from), nil
}

// fillPropertyCRC fills in the digits that were reserved at the end of a whole record.
func fillPropertyCRC(record []byte) {
	if at := len(record) - PropertyCRCSize; at > 0 && string(record[at:]) == reservedCRC {
		AppendPropertyCRC(record[:at])
	}
}
