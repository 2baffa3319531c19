package convention

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"os"
	"sync/atomic"
	"time"
)

// IDGenerator makes the values of the property UNIQ_KEY in the Java client's format. It may be used from many goroutines.
//
//	bytes   content
//	4 / 16  IP address
//	2       process id, its low 16 bits
//	4       random number, incremented each month
//	4       ms since the month began, local time
//	2       counter
//
// An id is written in upper-case hex. If the counter overflows or the clock steps back, the time field runs ahead instead
// of repeating. The time field restarts each month, so the random number changes then.
type IDGenerator struct {
	prefix []byte // address and process id, in hex
	number uint32
	// last holds the last id's time (Unix milliseconds), followed by a 16-bit counter. It only grows.
	last  atomic.Uint64
	month atomic.Pointer[month]
}

// month covers the Unix milliseconds in [begin, end).
type month struct {
	begin, end int64
	index      uint32 // months since year 0
}

func monthOf(ms int64) *month {
	t := time.UnixMilli(ms)
	begin := time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.Local)
	return &month{begin.UnixMilli(), begin.AddDate(0, 1, 0).UnixMilli(), uint32(t.Year()*12 + int(t.Month()))}
}

// NewIDGenerator returns an id generator.
func NewIDGenerator(ip netip.Addr) *IDGenerator {
	prefix := binary.BigEndian.AppendUint16(ip.Unmap().AsSlice(), uint16(os.Getpid()))
	return &IDGenerator{prefix: appendHex(nil, prefix), number: rand.Uint32()}
}

const maxIDBytes = 16 + 2 + 4 + 4 + 2

// Next returns a new id of 32 characters, or 56 for an IPv6 address.
func (g *IDGenerator) Next() string {
	return string(g.Append(make([]byte, 0, 2*maxIDBytes), time.Now()))
}

// Append appends a new id to text. at is the current time.
func (g *IDGenerator) Append(text []byte, at time.Time) []byte {
	now := uint64(at.UnixMilli()) << 16
	var id uint64
	for {
		last := g.last.Load()
		id = max(now, last+1)
		if g.last.CompareAndSwap(last, id) {
			break
		}
	}
	ms := int64(id >> 16)
	m := g.month.Load()
	if m == nil || ms < m.begin || ms >= m.end {
		m = monthOf(ms)
		g.month.Store(m)
	}
	var raw [4 + 4 + 2]byte
	binary.BigEndian.PutUint32(raw[0:], g.number+m.index)
	binary.BigEndian.PutUint32(raw[4:], uint32(ms-m.begin))
	binary.BigEndian.PutUint16(raw[8:], uint16(id))
	return appendHex(append(text, g.prefix...), raw[:])
}

// appendHex appends raw in upper-case hex.
func appendHex(text, raw []byte) []byte {
	const digits = "0123456789ABCDEF"
	for _, b := range raw {
		text = append(text, digits[b>>4], digits[b&15])
	}
	return text
}
