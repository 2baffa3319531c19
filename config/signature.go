package config

import (
	"encoding/binary"
	"hash/fnv"
)

// signatureMember is rocketstore's addition to the file of consumer offsets: a checksum of the table. RocketMQ ignores it,
// and leaves it out when it writes the file.
const signatureMember = "rocketstoreSum"

// Signed reports whether the file that was loaded had the offsets which a store had saved with Sign.
func (c *ConsumerOffsets) Signed() bool { return c.signed }

// sum does not depend on the order of the entries.
func (c *ConsumerOffsets) sum() int64 {
	var total uint64
	var b []byte
	h := fnv.New64a()
	for key, offsets := range c.Table.All() {
		for id, at := range offsets.All() {
			b = append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b[:0], uint64(at)), uint32(id)), key...)
			h.Reset()
			_, _ = h.Write(b) // a hash cannot fail
			total += h.Sum64()
		}
	}
	return int64(total >> 11) // tools that read JSON numbers as floats keep 53 bits
}

func (c *ConsumerOffsets) decodeSignature() {
	if v := c.read.get(signatureMember); v != nil {
		n, err := v.integer(64)
		c.signed = err == nil && n == c.sum()
	}
}

func (c *ConsumerOffsets) encodeSignature(to *value) {
	if c.Sign {
		to.set(signatureMember, integer(c.sum()))
		to.sort()
	}
}
