package pack

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// An object is a list of parts and then a footer. Each is a frame of zstd. Only blocks of records without encryption are
// ordinary frames; all others are skippable, and end with a tag if they are encrypted. The footer's frame holds:
//
//	size  field
//	4     "RSBK"
//	1     version
//	32    salt, only with encryption, which covers the fields below
//	4     CRC-32C of the name's label and the fields below
//	4     length of the content
//	      the content in zstd: a directory, a state or a file
const (
	version   = 1
	magic     = "RSBK"
	skippable = 0x184D2A50
	frameHead = 8
	saltSize  = 32
	tagSize   = 16
	footerNo  = -1 // the footer's number among the parts
)

// ErrVersion means that a later release wrote an object.
var ErrVersion = errors.New("unknown version of the backup format")

var (
	compressor = sync.OnceValue(func() *zstd.Encoder {
		return must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithEncoderCRC(false), zstd.WithWindowSize(1<<20)))
	})
	decompressor = sync.OnceValue(func() *zstd.Decoder {
		return must(zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(2*MaxLog)))
	})
)

// Both make a channel at their first use. If that happened in a bubble of testing/synctest, any use outside it would crash.
var _, _ = compressor().EncodeAll([]byte{0}, nil), decompressor()

// part describes one frame before the footer.
type part struct {
	at, size int64  // of the frame in the object
	length   int64  // of the content
	crc      uint32 // of the payload before encryption
}

// builder assembles an object.
type builder struct {
	key   *key
	out   []byte
	parts []part
}

func (b *builder) reset(k *Keys) {
	b.key, b.out, b.parts = nil, b.out[:0], b.parts[:0]
	if k != nil {
		b.key = k.last
	}
}

// add appends a part. A bare payload is a frame by itself.
func (b *builder) add(payload []byte, length int, bare bool) {
	at := len(b.out)
	if bare && b.key == nil {
		b.out = append(b.out, payload...)
	} else {
		b.out = append(append(b.out, make([]byte, frameHead)...), payload...)
		b.endFrame(at)
	}
	b.parts = append(b.parts, part{int64(at), int64(len(b.out) - at), int64(length), crc32.Checksum(payload, castagnoli)})
}

// endFrame leaves room for a tag, and fills in the head of the skippable frame that starts at a position.
func (b *builder) endFrame(at int) {
	if b.key != nil {
		b.out = append(b.out, make([]byte, tagSize)...)
	}
	binary.LittleEndian.PutUint32(b.out[at:], skippable)
	binary.LittleEndian.PutUint32(b.out[at+4:], uint32(len(b.out)-at-frameHead))
}

// finish appends the footer, encrypts the object and completes its name.
func (b *builder) finish(n Name, content []byte) Name {
	b.key.mask(&n, false)
	at, label := len(b.out), []byte(n.label())
	b.out = append(append(append(b.out, make([]byte, frameHead)...), magic...), version)
	if b.key != nil {
		b.out = append(b.out, make([]byte, saltSize)...)
	}
	payload := len(b.out)
	b.out = binary.BigEndian.AppendUint32(append(b.out, 0, 0, 0, 0), uint32(len(content)))
	b.out = compressor().EncodeAll(content, b.out)
	binary.BigEndian.PutUint32(b.out[payload:], footerCRC(label, b.out[payload+4:]))
	b.endFrame(at)
	if b.key != nil {
		// The salt depends on every byte that the cipher gets. So other bytes have another key, and nonces can count the parts.
		salt := b.key.derive("salt", label, []byte{0}, b.out)
		copy(b.out[payload-saltSize:], salt)
		c := b.key.cipher(salt)
		for i, p := range b.parts {
			plain := b.out[p.at+frameHead : p.at+p.size-tagSize]
			c.Seal(plain[:0], nonce(i), plain, nil)
		}
		plain := b.out[payload : len(b.out)-tagSize]
		c.Seal(plain[:0], nonce(footerNo), plain, label)
		n.KeyID = b.key.id
	}
	if n.IsPack() {
		n.DirSize = int64(len(b.out) - at)
	}
	n.Hash = hashOf(b.out)
	return n
}

func nonce(part int) []byte { return binary.BigEndian.AppendUint32(make([]byte, 8, 12), uint32(part)) }

func footerCRC(label, b []byte) uint32 {
	return crc32.Update(crc32.Checksum(label, castagnoli), castagnoli, b)
}

// openFooter returns the content of a footer, of at most limit bytes, and the object's cipher if it has one.
func (k *Keys) openFooter(n Name, b []byte, limit int64) (content []byte, c cipher.AEAD, err error) {
	key, err := k.keyOf(n)
	if err != nil {
		return nil, nil, err
	}
	const head = frameHead + len(magic) + 1
	lacksSalt := key != nil && len(b) < head+saltSize
	if len(b) < head || string(b[frameHead:head-1]) != magic || lacksSalt {
		return nil, nil, n.corrupt(0, "its last %d bytes are not a footer", len(b))
	}
	if b[head-1] != version {
		return nil, nil, fmt.Errorf("%s: %w: it has version %d, and this release reads %d; use a later release", n, ErrVersion, b[head-1], version)
	}
	b, label := b[head:], []byte(n.label())
	if key != nil {
		c = key.cipher(b[:saltSize])
		b, err = c.Open(nil, nonce(footerNo), b[saltSize:], label)
	}
	if err != nil || len(b) < 8 || binary.BigEndian.Uint32(b) != footerCRC(label, b[4:]) {
		return nil, nil, n.corrupt(0, "its footer fails the checksum: the object was changed or renamed")
	}
	length := int64(binary.BigEndian.Uint32(b[4:]))
	if length > limit {
		return nil, nil, n.corrupt(0, "its footer states %d bytes, and the limit is %d", length, limit)
	}
	if content, err = decompress(nil, b[8:], length); err != nil {
		return nil, nil, n.corrupt(0, "its footer: %w", err)
	}
	return content, c, nil
}

// decompress returns content of a known length, and stops if there is more. It reuses buf.
func decompress(buf, compressed []byte, length int64) ([]byte, error) {
	const spare = 64 // lets zstd copy whole words
	buf = resize(buf, int(length)+spare)
	got, err := decompressor().DecodeAll(compressed, buf[:0:len(buf)])
	if err == nil && int64(len(got)) != length {
		err = fmt.Errorf("%d bytes of content instead of %d", len(got), length)
	}
	if err != nil {
		return nil, err
	}
	return append(buf[:0], got...), nil // got is buf without its capacity, so nothing moves
}

// resize returns n bytes with any content. A new buffer has some room, because the next pack may be a little longer.
func resize(b []byte, n int) []byte {
	if cap(b) < n {
		return make([]byte, n, n+n/16)
	}
	return b[:n]
}
