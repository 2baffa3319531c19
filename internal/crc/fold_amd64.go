package crc

import (
	"hash/crc32"

	"golang.org/x/sys/cpu"
)

var canFold = cpu.X86.HasAVX512VPCLMULQDQ && cpu.X86.HasAVX512BW && cpu.X86.HasAVX512VBMI2 && cpu.X86.HasPCLMULQDQ

// fold returns the CRC of at least four bytes. The method is from Intel's paper "Fast CRC Computation for Generic
// Polynomials Using PCLMULQDQ Instruction": a multiplication moves 16 bytes forward in the text without changing its CRC.
func fold(b []byte) uint32 { return foldWith(b, &table) }

//go:noescape
func foldWith(b []byte, f *factors) uint32

// factors holds the constants of fold. As in the CRC itself, the lowest bit is the highest power of x.
type factors struct {
	by256, by64 [2]uint64    // move 16 bytes forward by that many bytes
	toEnd       [4][2]uint64 // move each quarter of the last block to 8 bytes past the end
	x64         uint64
	quotient    uint64 // x^64 divided by the polynomial
	polynomial  uint64
	start       [192]byte // the CRC's initial value, with zeros around it
}

var table = factors{
	by256: forward(256), by64: forward(64),
	toEnd: [4][2]uint64{forward(56), forward(40), forward(24), forward(8)},
	x64:   power(64), quotient: 0x1F7011641, polynomial: crc32.IEEE<<1 | 1,
	start: [192]byte{64: 0xFF, 0xFF, 0xFF, 0xFF},
}

// forward returns the factors that move both halves of 16 bytes forward by n bytes.
func forward(n int) [2]uint64 { return [2]uint64{power(8*n + 32), power(8*n - 32)} }

// power returns x^n modulo the polynomial, in 33 bits.
func power(n int) uint64 {
	p := uint32(1 << 31)
	for range n {
		p = p>>1 ^ p&1*crc32.IEEE
	}
	return uint64(p) << 1
}
