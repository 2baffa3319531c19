package commitlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// sectorSize is the smallest unit that a disk writes atomically.
const sectorSize = 512

// checkTorn returns ErrTorn if a sector of the topic or properties was not written. The record, whose bytes are raw,
// starts at position at of its file. Elsewhere in a record, a missing sector breaks the magic, the lengths or the CRC.
func (r *Record) checkTorn(raw []byte, at int64) error {
	properties := at + int64(r.PropertiesAt())
	if from := missingSector(r.Properties, properties); from >= 0 && !provesWhole(raw) {
		return fmt.Errorf("%w: zeros in its properties, from byte %d of %d on", ErrTorn, from-at, r.Size)
	}
	if from := missingSector(r.Topic, properties-2-int64(len(r.Topic))); from >= 0 {
		return fmt.Errorf("%w: zeros in its topic, from byte %d of %d on", ErrTorn, from-at, r.Size)
	}
	return nil
}

// provesWhole reports whether a record has a CRC property that matches.
func provesWhole(record []byte) bool {
	stored, computed, ok := PropertyCRC(record)
	return ok && stored == computed
}

// missingSector returns the position of the first sector whose overlap with b is all zero, or -1. The slice starts at
// position at of its file.
func missingSector(b []byte, at int64) int64 {
	for from := at; len(b) > 0; {
		n := min(sectorSize-from%sectorSize, int64(len(b)))
		if b[0] == 0 && len(bytes.TrimLeft(b[:n], "\x00")) == 0 {
			return from
		}
		b, from = b[n:], from+n
	}
	return -1
}

// magicPrefix is what MagicV1 and MagicV2 begin with.
const magicPrefix = "\xDA\xA3\x20"

// firstPiece returns the size of the record at the start of b, or else the distance to the next one. Records are copied
// into the log one by one, because recovery takes whole records after a torn one for damage.
func firstPiece(b []byte) int {
	if len(b) < BlankSize {
		return len(b)
	}
	if string(b[posMagic:][:len(magicPrefix)]) == magicPrefix {
		return int(binary.BigEndian.Uint32(b))
	}
	if i := bytes.Index(b[posMagic:], []byte(magicPrefix)); i > 0 {
		return i
	}
	return len(b)
}
