package fileinfo

import "unsafe"

// Block is the alignment in bytes that O_DIRECT needs for position, length and memory.
const Block = 4096

// WholeBlocks rounds a length up to a multiple of [Block].
func WholeBlocks(n int) int { return (n + Block - 1) / Block * Block }

// AlignedBuffer returns whole blocks of memory for at least n bytes.
func AlignedBuffer(n int) []byte {
	b := make([]byte, WholeBlocks(n)+Block)
	return b[Block-uintptr(unsafe.Pointer(&b[0]))%Block:][:WholeBlocks(n)]
}
