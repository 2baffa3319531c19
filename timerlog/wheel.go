package timerlog

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// The wheel has the same number of slots at every precision. Sizes are in bytes.
const (
	SlotSize   = 32
	wheelSlots = 14 * daySlots
	wheelSize  = wheelSlots * SlotSize

	daySlots = 86400 // at the default precision
)

// Slot is one entry of the wheel. A slot counts as empty for every time but its own.
//
//	 0  i64  Tick
//	 8  i64  First
//	16  i64  Last
//	24  i32  Count
//	28  i32  0
type Slot struct {
	Tick        int64 // the time in ms divided by [Shape.Precision]
	First, Last int64 // positions in the timer log; the chain leads from Last to First
	Count       int32 // messages minus recalls; RocketMQ uses it for statistics and flow control
}

// SlotNumber returns the place of a tick in the wheel.
func SlotNumber(tick int64) int64 { return (tick%wheelSlots + wheelSlots) % wheelSlots }

// Append appends the [SlotSize] bytes of s to b.
func (s Slot) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(s.Tick))
	b = binary.BigEndian.AppendUint64(b, uint64(s.First))
	b = binary.BigEndian.AppendUint64(b, uint64(s.Last))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Count))
	return binary.BigEndian.AppendUint32(b, 0)
}

// DecodeSlot decodes the slot at the start of b. It fails only if b is too short.
func DecodeSlot(b []byte) (Slot, error) {
	if len(b) < SlotSize {
		return Slot{}, fmt.Errorf("the slot has %d bytes, expected %d", len(b), SlotSize)
	}
	return decodeSlot(b), nil
}

func decodeSlot(b []byte) Slot {
	return Slot{
		Tick:  int64(binary.BigEndian.Uint64(b)),
		First: int64(binary.BigEndian.Uint64(b[8:])),
		Last:  int64(binary.BigEndian.Uint64(b[16:])),
		Count: int32(binary.BigEndian.Uint32(b[24:])),
	}
}

// openWheel opens the last of [Wheels].
func openWheel(fsys mappedfile.FS) (f mappedfile.File, name string, err error) {
	all, err := Wheels(fsys)
	name = all[len(all)-1].Name
	if err == nil {
		f, err = fsys.OpenFile(name, os.O_RDONLY, 0)
	}
	return f, name, err
}

// readSlot reads the slot at the place of a tick. The slot belongs to that tick only if its Tick is the same.
func readSlot(fsys mappedfile.FS, tick int64) (Slot, error) {
	f, _, err := openWheel(fsys)
	if err != nil {
		return Slot{}, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	var b [SlotSize]byte
	if err := readFull(f, b[:], SlotNumber(tick)*SlotSize); err != nil {
		return Slot{}, err
	}
	return decodeSlot(b[:]), nil
}

// ScanWheel calls visit for each slot that is not all zero, and stops at the first error. A wheel of the wrong length
// gives a [*mappedfile.CorruptError].
func ScanWheel(fsys mappedfile.FS, visit func(number int64, s Slot) error) error {
	f, name, err := openWheel(fsys)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // nothing was written
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size != wheelSize {
		return corrupt(name, min(size, wheelSize), "the file has %d bytes, expected %d", size, wheelSize)
	}
	buffer := make([]byte, 2048*SlotSize)
	for at := int64(0); at < size; at += int64(len(buffer)) {
		b := buffer[:min(int64(len(buffer)), size-at)]
		if err := readFull(f, b, at); err != nil {
			return err
		}
		if mappedfile.AllZero(b) {
			continue
		}
		for i := 0; i < len(b); i += SlotSize {
			if s := decodeSlot(b[i:]); s != (Slot{}) {
				if err := visit((at+int64(i))/SlotSize, s); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
