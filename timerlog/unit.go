package timerlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// The lengths in bytes of a [Unit], and of the blank that ends a full file of the timer log.
const (
	UnitSize  = 52
	BlankSize = 16
)

// The bits of [Unit.Magic].
const (
	MagicDefault = 1 // always set
	MagicRoll    = 2 // the slot is before the delivery time; RocketMQ then puts the record into the timer topic again
	MagicDelete  = 4 // the record recalls another record of its slot
)

// NoRecord is the physical offset of a unit without a record. No log reaches it, so RocketMQ skips the unit.
const NoRecord = 1 << 62

const blankMagic = 0xcbd43194

// [DecodeUnit] returns these errors for valid bytes that are not a unit.
var (
	ErrBlank     = errors.New("blank at the end of a timer log file")
	ErrUnwritten = errors.New("unwritten part of the timer log")
)

// Unit is one entry of the timer log.
//
//	 0  i32  52
//	 4  i64  Previous
//	12  i32  Magic
//	16  i64  WriteTime
//	24  i32  Delay
//	28  i64  PhysicalOffset
//	36  i32  Size
//	40  i32  TopicHash
//	44  i64  0
//
// A file with no room for a unit and a blank ends with a blank: i32 bytes left, i64 0, i32 0xcbd43194.
type Unit struct {
	Previous       int64 // position of the slot's previous unit, or -1
	Magic          int32
	WriteTime      int64 // ms
	Delay          int32 // ms from WriteTime to the slot's time
	PhysicalOffset int64 // of the record in the commit log
	Size           int32 // of the record
	TopicHash      int32 // Java's hash code of the real topic
}

// SlotTime returns the time of the unit's slot in ms.
func (u Unit) SlotTime() int64 { return u.WriteTime + int64(u.Delay) }

// Append appends the [UnitSize] bytes of u to b.
func (u Unit) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, UnitSize)
	b = binary.BigEndian.AppendUint64(b, uint64(u.Previous))
	b = binary.BigEndian.AppendUint32(b, uint32(u.Magic))
	b = binary.BigEndian.AppendUint64(b, uint64(u.WriteTime))
	b = binary.BigEndian.AppendUint32(b, uint32(u.Delay))
	b = binary.BigEndian.AppendUint64(b, uint64(u.PhysicalOffset))
	b = binary.BigEndian.AppendUint32(b, uint32(u.Size))
	b = binary.BigEndian.AppendUint32(b, uint32(u.TopicHash))
	return binary.BigEndian.AppendUint64(b, 0)
}

func appendBlank(b []byte, left int64) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(left))
	b = binary.BigEndian.AppendUint64(b, 0)
	return binary.BigEndian.AppendUint32(b, blankMagic)
}

// DecodeUnit decodes the unit at the start of b. Any error but [ErrBlank] and [ErrUnwritten] describes damage.
func DecodeUnit(b []byte) (Unit, error) {
	switch {
	case len(b) >= BlankSize && binary.BigEndian.Uint32(b[12:]) == blankMagic:
		return Unit{}, ErrBlank
	case len(b) >= BlankSize && mappedfile.AllZero(b[:min(len(b), UnitSize)]):
		return Unit{}, ErrUnwritten
	case len(b) < UnitSize:
		return Unit{}, fmt.Errorf("the unit has %d bytes, expected %d", len(b), UnitSize)
	}
	u := Unit{
		Previous:       int64(binary.BigEndian.Uint64(b[4:])),
		Magic:          int32(binary.BigEndian.Uint32(b[12:])),
		WriteTime:      int64(binary.BigEndian.Uint64(b[16:])),
		Delay:          int32(binary.BigEndian.Uint32(b[24:])),
		PhysicalOffset: int64(binary.BigEndian.Uint64(b[28:])),
		Size:           int32(binary.BigEndian.Uint32(b[36:])),
		TopicHash:      int32(binary.BigEndian.Uint32(b[40:])),
	}
	switch size := binary.BigEndian.Uint32(b); {
	case size != UnitSize:
		return Unit{}, fmt.Errorf("the unit's size is %d, expected %d", size, UnitSize)
	case u.Magic&^0xf != 0:
		return Unit{}, fmt.Errorf("the unit's magic is %#x, expected at most 0xf", uint32(u.Magic))
	case u.Previous < -1:
		return Unit{}, fmt.Errorf("the unit's previous position is %d, expected -1 or more", u.Previous)
	case u.SlotTime() < 0 || u.SlotTime() >= lastTime:
		return Unit{}, fmt.Errorf("the unit's time is %d, expected a time in ms", u.SlotTime())
	}
	return u, nil
}
