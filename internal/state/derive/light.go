package derive

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
	"strings"
	"unsafe"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// A new record gets its offsets in light queues in two steps, because their length is known only when it is stored. [ReserveClaims]
// leaves room for the longest offsets, so that all limits on size can be tested. [AppendNumbered] then only shortens the record.

// blankOffset has the length of the longest offset.
const blankOffset = "###################"

const offsetsItem = message.PropertyMultiQueueOffset + "\x01"

// ClaimRoom returns the most bytes that the offsets for a list of light queues add to a record.
func ClaimRoom(list string) int {
	if !strings.Contains(list, names.LightQueuePrefix) {
		return 0
	}
	return len(offsetsItem) + 1 + (strings.Count(list, ",")+1)*(len(blankOffset)+1)
}

// ReserveClaims removes the claims of the record at b[from:], and with them its CRC property or seal. If the record enters light queues
// and then has at most limit bytes, it gets blank offsets, and reserved is true.
//
// Such a record names each light queue once and nothing else, because RocketMQ's dispatch fails at a name without an offset.
func ReserveClaims(b []byte, from int, limit int64) (_ []byte, reserved bool) {
	r, err := commitlog.Decode(b[from:])
	if err != nil {
		return b, false
	}
	start, end := from+r.PropertiesAt(), len(b)
	b, reserved = appendBlankClaims(b, &r, r.SysFlag.Queued() && names.EntersLight(text(r.Topic)))
	n := len(b) - end + 1 + commitlog.PropertyCRCSize
	tooLong := n > math.MaxInt16 || int64(start-from+n) > limit
	if reserved && tooLong {
		b, reserved = appendBlankClaims(b[:end], &r, false)
	}
	return resize(append(b[:start], b[end:]...), from, start), reserved
}

// appendBlankClaims appends the properties for [ReserveClaims] to b.
func appendBlankClaims(b []byte, r *commitlog.Record, enters bool) ([]byte, bool) {
	start, queues := len(b), 0
	list := message.Lookup(r.Properties, message.PropertyMultiDispatch)
	for item := range bytes.SplitSeq(r.Properties, []byte{2}) {
		switch name, value, _ := bytes.Cut(item, []byte{1}); {
		case len(item) == 0, string(name) == message.PropertyMultiQueueOffset, string(name) == message.PropertyCRC32:
			continue
		case enters && len(value) > 0 && &value[0] == unsafe.SliceData(list):
			if b, queues = appendLightQueues(append(append(b, name...), 1), list, r); queues == 0 {
				b = append(b, list...)
			}
		default:
			b = append(b, item...)
		}
		b = append(b, 2)
	}
	if queues > 0 {
		b = append(b, offsetsItem...)
		for range queues {
			b = append(b, blankOffset+","...)
		}
		b[len(b)-1] = 2
	}
	if len(b) > start && !bytes.HasSuffix(r.Properties, []byte{2}) {
		b = b[:len(b)-1]
	}
	return b, queues > 0
}

// appendLightQueues appends those names of a list in which a record can claim a unit, and counts them.
func appendLightQueues(b, list []byte, r *commitlog.Record) (_ []byte, n int) {
	start := len(b)
	for name := range bytes.SplitSeq(list, []byte{','}) {
		if !names.ValidLight(text(name)) || IsOwn(r, text(name), 0) || listed(b[start:], name) {
			continue
		}
		n++
		if n > 1 {
			b = append(b, ',')
		}
		b = append(b, name...)
	}
	return b, n
}

// AppendNumbered appends a record from [ReserveClaims] to b, with one offset for each of its light queues.
// The record may lie in the spare capacity of b.
func AppendNumbered(b, record []byte, offsets []int64) []byte {
	r, err := commitlog.Decode(record)
	if err != nil || len(offsets) == 0 {
		return append(b, record...)
	}
	from, properties := len(b), r.PropertiesAt()
	blanks := properties + bytes.LastIndex(r.Properties, []byte(offsetsItem)) + len(offsetsItem)
	b = append(b, record[:blanks]...)
	for i, offset := range offsets {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, offset, 10)
	}
	return resize(append(b, record[blanks+len(offsets)*(len(blankOffset)+1)-1:]...), from, from+properties)
}

// resize corrects the lengths in the record at b[from:], whose properties are b[properties:].
func resize(b []byte, from, properties int) []byte {
	binary.BigEndian.PutUint32(b[from:], uint32(len(b)-from))
	binary.BigEndian.PutUint16(b[properties-2:], uint16(len(b)-properties))
	return b
}

// hasStaleClaims reports whether a record only repeats the claims of its original, as a retry of RocketMQ 5 does. RocketMQ 4.9 gives
// each copy new offsets, and does not end its properties with a separator.
func hasStaleClaims(r *commitlog.Record) bool {
	return names.SkipsLight(text(r.Topic)) && bytes.HasSuffix(r.Properties, []byte{2})
}

// LightClaims calls visit for each light queue in which a record claims a unit. The name aliases the record.
func LightClaims(r *commitlog.Record, visit func(queue []byte, offset int64)) {
	if !bytes.Contains(r.Properties, []byte(offsetsItem)) {
		return
	}
	var a attributes
	a.parse(r.Properties)
	x := Derived{Queued: hasUnit(r), multiQueues: a.multiQueues, multiOffsets: a.multiOffsets}
	_ = x.Light(r, func(p Placement) error {
		if names.IsLight(text(p.Topic)) {
			visit(p.Topic, p.QueueOffset)
		}
		return nil
	})
}

// LightOffset returns the offset that a record claims in a light queue, if it claims one.
func LightOffset(r *commitlog.Record, queue string) (offset int64, ok bool) {
	LightClaims(r, func(name []byte, at int64) {
		if string(name) == queue {
			offset, ok = at, true
		}
	})
	return offset, ok
}

// AsClaim returns a record as if it had been sent to a light queue in which it claims an offset.
func AsClaim(r *commitlog.Record, queue []byte, offset int64) commitlog.Record {
	claim := *r
	claim.Topic, claim.QueueID, claim.QueueOffset = queue, 0, offset
	return claim
}

// text returns b as a string that must not outlive the next change of b.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
