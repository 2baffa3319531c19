package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/rocketstore/rocketstore/message"
)

// draft is a record before it is written: a message, and the fields that the message does not decide. It points to the
// message, because copying that costs as much as encoding it.
type draft struct {
	m           *message.Message
	born, store *message.Host
	size, seal  int // bytes of the record, and how many of them are for its seal
	magic, crc  uint32
	sysFlag     message.SysFlag
	covered     *[]byte // a buffer for sealCRC, or nil

	bornTime, storeTime, queueOffset, physicalOffset int64
}

// appendTo appends the record to b.
func (d *draft) appendTo(b []byte) []byte {
	from := len(b)
	b = slices.Grow(b, d.size)[:from+d.size]
	d.put(b[from:])
	return b
}

// put writes the record at the start of b. Size and magic come last, because 3.1.4's recovery would accept a record
// whose end is missing.
func (d *draft) put(b []byte) {
	m, be := d.m, binary.BigEndian
	h := (*[posBornHost]byte)(b)
	be.PutUint32(h[posBodyCRC:], d.crc)
	be.PutUint32(h[posQueueID:], uint32(m.QueueID))
	be.PutUint32(h[posFlag:], uint32(m.Flag))
	be.PutUint64(h[posQueueOffset:], uint64(d.queueOffset))
	be.PutUint64(h[posPhysicalOffset:], uint64(d.physicalOffset))
	be.PutUint32(h[posSysFlag:], uint32(d.sysFlag))
	be.PutUint64(h[posBornTimestamp:], uint64(d.bornTime))
	at := posBornHost + putHost(b[posBornHost:], d.born)
	be.PutUint64(b[at:at+8], uint64(d.storeTime))
	at += 8 + putHost(b[at+8:], d.store)
	rest := (*[16]byte)(b[at : at+16])
	be.PutUint32(rest[0:], uint32(m.ReconsumeTimes))
	be.PutUint64(rest[4:], uint64(m.PreparedTransactionOffset))
	be.PutUint32(rest[12:], uint32(len(m.Body)))
	p := parts{body: at + 16}
	p.bodyEnd = p.body + copy(b[p.body:], m.Body)
	at = p.bodyEnd
	if d.magic == MagicV2 {
		b[at] = byte(len(m.Topic) >> 8)
		at++
	}
	b[at] = byte(len(m.Topic))
	at += 1 + copy(b[at+1:], m.Topic)
	be.PutUint16(b[at:at+2], uint16(len(m.Properties)+d.seal))
	p.properties = at + 2
	copy(b[p.properties:], m.Properties)
	if d.seal > 0 {
		putLead(b[:d.size], d.seal)
		putSeal(b[:d.size], d.sealCRC(p, b[:d.size]))
	}
	be.PutUint64(h[:], uint64(d.size)<<32|uint64(d.magic))
}

// sealCRC returns the CRC for the seal of the draft's record.
func (d *draft) sealCRC(p parts, record []byte) uint32 {
	if d.covered == nil {
		return p.crc(record)
	}
	*d.covered = p.appendCovered((*d.covered)[:0], record)
	return crc32.Checksum(*d.covered, castagnoli)
}

// addSeal makes room for a seal, unless the record would then have more than limit bytes.
func (d *draft) addSeal(limit int64) {
	if size := sealSize(d.m.Properties); int64(d.size+size) <= limit {
		d.size, d.seal = d.size+size, size
	}
}

// putHost writes a host at the start of b and returns its length.
func putHost(b []byte, h *message.Host) int {
	if !h.Addr.Is4() {
		return len(h.AppendTo(b[:0]))
	}
	*(*[4]byte)(b) = h.Addr.As4()
	binary.BigEndian.PutUint32(b[4:8], uint32(h.Port))
	return 8
}
