package rocksdb

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

const (
	blockTrailer = 5        // bytes: compression type and checksum
	maxBlockSize = 64 << 20 // bytes; RocketMQ's data blocks have at most 128 KiB
)

// The compression types.
const (
	noCompression     = 0
	snappyCompression = 1
	lz4Compression    = 4
	lz4HCCompression  = 5
	zstdCompression   = 7
)

// handle is the place of a block in its table. The size excludes the trailer.
type handle struct{ offset, size uint64 }

// zstdDecoder returns a shared decoder, since creating one costs more than decoding a block.
var zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxBlockSize))
})

func decompress(kind byte, b []byte) (plain []byte, err error) {
	if kind == noCompression {
		return b, nil
	}
	d := newDecoder(b)
	size := d.number()
	if d.Err() != nil || size > maxBlockSize {
		return nil, errTruncated
	}
	plain = make([]byte, size)
	switch kind {
	case snappyCompression:
		plain, err = s2.Decode(plain, b)
	case lz4Compression, lz4HCCompression:
		var n int
		n, err = lz4.UncompressBlock(d.Rest(), plain)
		plain = plain[:n]
	case zstdCompression:
		var z *zstd.Decoder
		if z, err = zstdDecoder(); err == nil {
			plain, err = z.DecodeAll(d.Rest(), plain[:0])
		}
	default:
		err = unsupported("compression type %d", kind)
	}
	if err == nil && uint64(len(plain)) != size {
		err = fmt.Errorf("the block expands to %d bytes, expected %d", len(plain), size)
	}
	return plain, err
}

// block iterates over the pairs of a block. The key is valid until the next step.
type block struct {
	decoder
	key, value []byte
}

// newBlock strips the restart points and the hash index, which only speed up searches.
func newBlock(b []byte) (*block, error) {
	const hasHashIndex = 1 << 31
	end := int64(len(b)) - 4
	if end < 2 {
		return nil, errTruncated
	}
	restarts := binary.LittleEndian.Uint32(b[end:])
	if restarts&hasHashIndex != 0 {
		end -= 2 + int64(binary.LittleEndian.Uint16(b[end-2:]))
	}
	end -= 4 * int64(restarts&^hasHashIndex)
	if end < 0 {
		return nil, errTruncated
	}
	return &block{decoder: *newDecoder(b[:end])}, nil
}

// next moves to the next pair and reports whether there is one.
func (b *block) next() bool {
	if !b.More() {
		return false
	}
	shared, own, size := b.number(), b.number(), b.number()
	b.readKey(shared, own)
	b.value = b.Bytes(size)
	return b.Err() == nil
}

// nextHandle is next for an index block, whose handles are stored relative to the previous handle h.
func (b *block) nextHandle(h *handle) bool {
	if !b.More() {
		return false
	}
	shared, own := b.number(), b.number()
	b.readKey(shared, own)
	if shared == 0 {
		*h = b.handle()
	} else {
		zigzag := b.number()
		*h = handle{h.offset + h.size + blockTrailer, h.size + (zigzag>>1 ^ -(zigzag & 1))}
	}
	return b.Err() == nil
}

// readKey builds the next key from a prefix of the previous key and its own bytes.
func (b *block) readKey(shared, own uint64) {
	if shared > uint64(len(b.key)) {
		b.Fail(errTruncated)
		return
	}
	b.key = append(b.key[:shared], b.Bytes(own)...)
}
