package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"math/bits"

	"github.com/rocketstore/rocketstore/message"
)

// The seal
//
// RocketMQ's checksum covers only the body. A seal covers the rest of a record. It is the last item of the properties, and has no
// 01, so RocketMQ and its clients drop it when they parse them:
//
//	KEYS 01 k 02 | ~ 6 digits of the place, 6 digits of the sum, 02
//	KEYS 01 k    | 02 ! the same, after properties that end without a separator
//
// The place follows from the physical offset alone. The sum is a CRC-32C. formats.md has the details.
//
// RocketMQ writes to the same log, and nothing outside a record says that it has a seal. So a damaged seal must still look like one,
// and nothing else may. One changed byte leaves either the place or the sum as expected, and each has 36 bits. judgeItem has the rule.

// SealSize is the length of a seal in bytes. A separator may precede it.
const SealSize = 1 + 2*sealDigits + 1

// Seal is what the checksum at the end of a record says about the bytes outside its body.
type Seal uint8

// The states of a seal. Only a broken one is part of [Record].Properties.
const (
	// Unsealed is a record of RocketMQ or of a release before v0.6.0, one with the CRC property, or one without room.
	Unsealed Seal = iota
	// Sealed means that the record is as it was written.
	Sealed
	// SealCopied means that the seal belongs to another place, so it proves nothing. RocketMQ's compaction leaves such copies.
	SealCopied
	// SealBroken means that the record is damaged. Any of its fields may be wrong.
	SealBroken
)

// ErrSeal reports a record with [SealBroken]. It matches [ErrCRC].
var ErrSeal error = sealError{}

type sealError struct{}

func (sealError) Error() string {
	return "the seal does not match, so something other than the body is damaged"
}

func (sealError) Is(target error) bool { return target == ErrCRC }

const (
	separator = 0x02
	plainLead = '~'
	addedLead = '!' // the separator before it is not part of the message

	sealDigits = 6 // of the place, and of the sum
	allDigits  = 1<<(8*sealDigits) - 1
	zeroDigits = 0x303030303030

	// reservedSeal follows the lead until the place is known.
	reservedSeal = "oooooooooooo\x02"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// digitsOf writes 36 bits as six bytes from '0' to 'o', the lowest first.
func digitsOf(n uint64) uint64 {
	n = n&0xFFFFFF | n>>24<<32
	n = n&0x00000FFF_00000FFF | n&0x00FFF000_00FFF000<<4
	n = n&0x003F003F_003F003F | n&0x0FC00FC0_0FC00FC0<<2
	return n + zeroDigits
}

// numberOf undoes digitsOf for the values of six digits.
func numberOf(n uint64) uint64 {
	n = n&0x003F003F_003F003F | n&0x3F003F00_3F003F00>>2
	n = n&0x00000FFF_00000FFF | n&0x0FFF0000_0FFF0000>>4
	return n&0xFFFFFF | n>>32<<24
}

// placeDigits mixes the offset, so that the seals of two neighbours have no more in common than any others.
func placeDigits(physicalOffset int64) uint64 {
	return digitsOf(uint64(physicalOffset+1) * 0x9E3779B97F4A7C15 >> 28)
}

// parts are positions in a record.
type parts struct{ body, bodyEnd, properties int }

// partsOf reads the lengths of a record that is known to be valid.
func partsOf(record []byte) (p parts) {
	hosts := message.SysFlag(binary.BigEndian.Uint32(record[posSysFlag:])) & ipv6Flags
	p.body = posBody + ipv6Extra*bits.OnesCount32(uint32(hosts))
	p.bodyEnd = p.body + int(binary.BigEndian.Uint32(record[p.body-4:]))
	topicEnd := p.bodyEnd + 1 + int(record[p.bodyEnd])
	if binary.BigEndian.Uint32(record[posMagic:]) == MagicV2 {
		topicEnd = p.bodyEnd + 2 + int(binary.BigEndian.Uint16(record[p.bodyEnd:]))
	}
	p.properties = topicEnd + 2
	return p
}

// covered returns the bytes that the CRC of a seal covers. They leave out the separator before the seal, so that a change of that
// byte spoils only one sign of a seal. The size and the magic need no CRC, because the other lengths must fit them.
func (p parts) covered(record []byte) (head, tail []byte) {
	return record[posBodyCRC:p.body], record[p.bodyEnd:max(len(record)-SealSize-1, p.properties)]
}

// crc returns the CRC for the seal of a record.
func (p parts) crc(record []byte) uint32 {
	head, tail := p.covered(record)
	return crc32.Update(crc32.Update(0, castagnoli, head), castagnoli, tail)
}

// appendCovered appends the covered bytes to b. One call of the CRC on such a copy is faster than two on the record.
func (p parts) appendCovered(b, record []byte) []byte {
	head, tail := p.covered(record)
	return append(append(b, head...), tail...)
}

// sumOf returns the number in a seal that has a CRC and a lead.
func sumOf(crc uint32, lead byte) uint64 {
	if lead == addedLead {
		return uint64(crc) | 1<<32
	}
	return uint64(crc)
}

// item is the last bytes of a record.
type item [SealSize]byte

func lastItem(b []byte) *item { return (*item)(b[len(b)-SealSize:]) }

func (i *item) place() uint64 { return binary.LittleEndian.Uint64(i[1:]) & allDigits }
func (i *item) sum() uint64   { return binary.LittleEndian.Uint64(i[sealDigits:]) >> 8 & allDigits }

// sealSize returns the bytes that a seal adds to some properties, or 0 if they have no room.
func sealSize[T ~string | ~[]byte](properties T) int {
	size, n := SealSize, len(properties)
	if n > 0 && properties[n-1] != separator {
		size++
	}
	if n+size > math.MaxInt16 {
		return 0
	}
	return size
}

// framedSize returns the bytes of the seal at the end of stored properties, judging only by its lead and its separators, or 0.
func framedSize(stored []byte) int {
	at := len(stored) - SealSize
	if at < 0 || stored[len(stored)-1] != separator || at > 0 && stored[at-1] != separator {
		return 0
	}
	switch lead := stored[at]; {
	case lead == plainLead:
		return SealSize
	case lead == addedLead && at > 1 && stored[at-2] != separator:
		return SealSize + 1
	}
	return 0
}

// hasDigits reports whether an item has twelve digits between its ends. No property has, because 01 is none.
func (i *item) hasDigits() bool {
	for _, c := range i[1 : SealSize-1] {
		if c-'0' >= 64 {
			return false
		}
	}
	return true
}

// endsWithBareItem reports whether the last SealSize bytes of stored properties begin an item, and have no property.
func endsWithBareItem[T ~string | ~[]byte](stored T) bool {
	at := len(stored) - SealSize
	if at < 0 || at > 0 && stored[at-1] != separator {
		return false
	}
	for ; at < len(stored); at++ {
		if stored[at] == 0x01 {
			return false
		}
	}
	return true
}

// partsBefore returns the positions in a decoded record, whose Properties end at a position.
func (r *Record) partsBefore(end int) (p parts) {
	p.properties = end - len(r.Properties)
	p.bodyEnd = p.properties - 2 - len(r.Topic) - r.topicWidth()
	p.body = p.bodyEnd - len(r.Body)
	return p
}

// SealBytes returns how many bytes follow r.Properties in the record: its seal, with a separator if that needs one.
func (r *Record) SealBytes() int {
	if r.Seal != Sealed && r.Seal != SealCopied {
		return 0
	}
	return sealSize(r.Properties)
}

// PropertiesAt returns the position of r.Properties in the record.
func (r *Record) PropertiesAt() int { return int(r.Size) - r.SealBytes() - len(r.Properties) }

// putLead begins a seal of size bytes at the end of a record.
func putLead(record []byte, size int) {
	at := len(record) - SealSize
	record[at] = plainLead
	if size > SealSize {
		record[at-1], record[at] = separator, addedLead
	}
}

// putSeal writes what follows the lead.
func putSeal(record []byte, crc uint32) {
	seal := lastItem(record)
	place := placeDigits(int64(binary.BigEndian.Uint64(record[posPhysicalOffset:])))
	sum := digitsOf(sumOf(crc, seal[0]))
	binary.LittleEndian.PutUint64(seal[1:], place)
	binary.LittleEndian.PutUint64(seal[sealDigits:], place>>40|sum<<8|separator<<56)
}

// fillSeal fills in or renews the seal of a whole record that has got its place. In a record without a seal, an item of the
// producer's could pass for a damaged one. It is no property, so a true seal replaces it.
func fillSeal(record []byte) {
	p := partsOf(record)
	switch stored := record[p.properties:]; {
	case framedSize(stored) > 0 && lastItem(stored).hasDigits():
		putSeal(record, p.crc(record))
	case endsWithBareItem(stored):
		if r, _ := Decode(record); r.Seal == SealBroken {
			putLead(record, SealSize)
			putSeal(record, p.crc(record))
		}
	}
}

// ReserveSeal adds a placeholder for the seal to the valid record at b[from:], unless its properties have no room. [Log.Append]
// fills it in.
func ReserveSeal(b []byte, from int) []byte {
	at := from + partsOf(b[from:]).properties
	size := sealSize(b[at:])
	if size == 0 {
		return b
	}
	b = append(append(b, "\x02~"[SealSize+1-size:]...), reservedSeal...)
	putLead(b, size)
	binary.BigEndian.PutUint16(b[at-2:], uint16(len(b)-at))
	binary.BigEndian.PutUint32(b[from:], uint32(len(b)-from))
	return b
}

// Reseal renews the seal of a whole record whose bytes have changed, but not its lengths. was is the state before the change.
// A broken seal stays broken, because no change may hide damage.
func Reseal(record []byte, was Seal) {
	switch was {
	case Unsealed:
	case Sealed, SealCopied:
		putSeal(record, partsOf(record).crc(record))
	case SealBroken:
		p := partsOf(record)
		if len(record)-p.properties < SealSize {
			return
		}
		if at := len(record) - SealSize; at > p.properties {
			record[at-1] = separator
		}
		putLead(record, SealSize)
		putSeal(record, p.crc(record)^1)
	}
}

// Move gives a whole record another physical offset, and renews its seal as [Reseal] does.
func Move(record []byte, physicalOffset int64) {
	r, _ := Decode(record) // a record with wrong lengths has no seal
	binary.BigEndian.PutUint64(record[posPhysicalOffset:], uint64(physicalOffset))
	Reseal(record, r.Seal)
}
