package compare

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// key holds the hashes of a message. None covers what a store assigns, apart from the place in the queue.
type key struct {
	identity uint64 // topic, born time, and the unique key or else the born host
	content  uint64 // flag, retry count, type of transaction, properties and plain body
	place    uint64 // queue and queue offset
}

// anywhere returns the key that a message keeps when it moves.
func (k key) anywhere() key { return key{identity: k.identity, content: k.content} }

// anyContent returns the key that a message keeps when it is edited.
func (k key) anyContent() key { return key{identity: k.identity} }

func keyOf(r *commitlog.Record) key {
	sender := message.Lookup(r.Properties, message.PropertyUniqueKey)
	if len(sender) == 0 {
		sender = r.BornHost.Addr.AsSlice()
	}
	body := read.SentBody(r)
	var properties uint64 // a sum, so that their order does not count
	for name, value := range message.Properties(r.Properties).All() {
		if name != message.PropertyCRC32 && name != reserved.JobID { // they follow from offsets
			properties += combine(xxhash.Sum64String(name), xxhash.Sum64String(value))
		}
	}
	return key{
		identity: combine(xxhash.Sum64(r.Topic), uint64(r.BornTimestamp), xxhash.Sum64(sender)),
		content:  combine(uint64(r.Flag), uint64(r.ReconsumeTimes), uint64(r.SysFlag.Transaction()), properties, xxhash.Sum64(body)),
		place:    combine(uint64(r.QueueID), uint64(r.QueueOffset)),
	}
}

func combine(numbers ...uint64) uint64 {
	b := make([]byte, 0, 64)
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return xxhash.Sum64(b)
}

// share is the set of messages whose identity ends with certain bits. The zero value holds all messages.
type share struct{ mask, bits uint64 }

func (s share) holds(k key) bool { return k.identity&s.mask == s.bits }

// halves splits a share by one more bit. It reports false if further bits would hardly separate more messages.
func (s share) halves() (low, high share, ok bool) {
	const longestMask = 1<<24 - 1
	mask := s.mask<<1 | 1
	return share{mask, s.bits}, share{mask, s.bits | (s.mask + 1)}, mask <= longestMask
}
