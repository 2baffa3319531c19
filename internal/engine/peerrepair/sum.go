package peerrepair

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// ExtendSum extends a segment's checksum by more bytes.
func ExtendSum(sum uint32, b []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), b)
}

// sumChange returns the bits of a checksum that flip when b replaces a, and some bytes follow. A CRC is linear, so the
// other bytes need not be read again: each one that follows multiplies the difference by x^8.
func sumChange(a, b []byte, following int64) uint32 {
	change := ExtendSum(0, a) ^ ExtendSum(0, b)
	for power := uint32(1) << (31 - 8); following > 0; following >>= 1 {
		if following&1 != 0 {
			change = multiply(change, power)
		}
		power = multiply(power, power)
	}
	return change
}

// bytesForChange returns the eight bytes that flip some bits of a checksum when they replace zeros. They leave a record's CRC
// property as it is. The polynomials of the two CRCs have no common factor, so Gaussian elimination always finds them.
func bytesForChange(change uint32, following int64) []byte {
	type row struct{ effect, cause uint64 }
	var rows [65]row // by the length of the effect
	reduce := func(r row) row {
		for by := rows[bits.Len64(r.effect)]; by.effect != 0; by = rows[bits.Len64(r.effect)] {
			r = row{r.effect ^ by.effect, r.cause ^ by.cause}
		}
		return r
	}
	zeros := make([]byte, 8)
	for i := range 64 {
		b := binary.BigEndian.AppendUint64(nil, 1<<i)
		property := crc32.ChecksumIEEE(zeros) ^ crc32.ChecksumIEEE(b)
		r := reduce(row{uint64(property)<<32 | uint64(sumChange(zeros, b, following)), 1 << i})
		rows[bits.Len64(r.effect)] = r
	}
	return binary.BigEndian.AppendUint64(nil, reduce(row{effect: uint64(change)}).cause)
}

// multiply multiplies two polynomials modulo that of the CRC. The top bit stands for x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
