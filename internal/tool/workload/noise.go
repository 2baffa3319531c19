package workload

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

const (
	// sector is the smallest block that a device could deduplicate.
	sector = 512
	// onePool is the pool of a lone writer. File systems compress blocks of 128 KiB, and LZ4 looks back 64 KiB.
	onePool = 256 << 10
	// allPools limits the memory of many writers. Their writes are interleaved, so smaller pools do.
	allPools = 16 << 20
)

// Noise gives one writer bytes that a disk can neither compress nor deduplicate. It is not safe for concurrent use.
//
// New random bytes for each write would slow a fast disk by a tenth. So the writes take their bytes in turn from a random pool,
// which is longer than the block of a compressor. Each sector of a write also starts with a number that never repeats, which
// defeats deduplication. Writes of 1 KiB, for example, return to the same place after 256 writes, with two new numbers.
type Noise struct {
	pool   []byte
	at     int
	number uint64
}

// NewNoise returns the bytes for one of several writers, whose writes have at most longest bytes. Each seed gives other bytes.
func NewNoise(seed uint64, longest, writers int) *Noise {
	size := max(longest, min(onePool, allPools/writers))
	pool := fileinfo.AlignedBuffer(size)[:size]
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	random := rand.NewChaCha8(key)
	_, _ = random.Read(pool) // never fails
	return &Noise{pool: pool, number: random.Uint64()}
}

// Noises returns the bytes for each writer. They differ from those of all earlier runs, which the disk may still hold.
func Noises(longest, writers int) []*Noise {
	all := make([]*Noise, writers)
	for i := range all {
		all[i] = NewNoise(rand.Uint64(), longest, writers)
	}
	return all
}

// Next returns size bytes, which are valid until the next call. While all sizes are whole pages, the bytes start at a page
// boundary, as O_DIRECT requires.
func (n *Noise) Next(size int) []byte {
	const step = 0x9e3779b97f4a7c15 // odd, so that 2^64 numbers differ; large, so that all their bytes change
	if n.at+size > len(n.pool) {
		n.at = 0
	}
	b := n.pool[n.at:][:size:size]
	n.at += size
	for i := 0; i+8 <= size; i += sector {
		n.number += step
		binary.LittleEndian.PutUint64(b[i:], n.number)
	}
	return b
}
