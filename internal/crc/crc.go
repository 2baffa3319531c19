// Package crc computes CRC-32 (IEEE) like package hash/crc32, but faster on amd64 with AVX-512. Every put, get and check
// of a message needs that sum. BenchmarkIEEE shows the gain.
package crc

import "hash/crc32"

// IEEE returns the same as [crc32.ChecksumIEEE].
func IEEE(b []byte) uint32 {
	if canFold && len(b) >= crc32.Size {
		return fold(b)
	}
	return crc32.ChecksumIEEE(b)
}
