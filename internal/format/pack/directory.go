package pack

import (
	"crypto/cipher"
	"iter"
	"math"

	"github.com/rocketstore/rocketstore/internal/format/codec"
)

const (
	maxSegment = 1 << 40 // bytes
	maxParts   = 1 << 16 // of each kind
)

// Directory describes a pack. Its encoding is a list of signed varints:
//
//	Uploader, SegmentSize, flags (1: Irregular)
//	the numbers of loose parts, of blocks and of key pages, which lie in this order
//	for each of these parts: the size of its frame, the length of its content, the CRC-32C of its payload
//	the rows, up to the end
type Directory struct {
	Name        Name
	Uploader    uint64
	SegmentSize int64 // in bytes
	// Irregular means that rows and key pages do not tell everything. The range has damage, a cut record, a broken atomic
	// batch or a batch of 5.x.
	Irregular bool

	parts         []part
	loose, blocks int
	rows          []byte
	size          int64       // of all parts
	cipher        cipher.AEAD // nil without encryption
}

func (d *Directory) appendTo(b []byte) []byte {
	flags := int64(0)
	if d.Irregular {
		flags = 1
	}
	b = appendNumbers(b, int64(d.Uploader), d.SegmentSize, flags, int64(d.loose), int64(d.blocks), int64(len(d.parts)-d.loose-d.blocks))
	for _, p := range d.parts {
		b = appendNumbers(b, p.size, p.length, int64(p.crc))
	}
	return append(b, d.rows...)
}

// OpenDirectory decodes the last n.DirSize bytes of a pack. The result does not alias them.
func (k *Keys) OpenDirectory(n Name, footer []byte) (*Directory, error) {
	if !n.IsPack() || !n.valid() || int64(len(footer)) != n.DirSize {
		return nil, n.corrupt(0, "%d bytes are not the directory of this pack", len(footer))
	}
	content, c, err := k.openFooter(n, footer, 2*(n.To-n.From)+1024)
	if err != nil {
		return nil, err
	}
	d := &Directory{Name: n, cipher: c}
	if !d.decode(content) {
		return nil, n.corrupt(0, "its directory is cut short, or has a number out of range")
	}
	return d, nil
}

func (d *Directory) decode(content []byte) bool {
	f := new(codec.NewReader(content))
	d.Uploader, d.SegmentSize, d.Irregular = uint64(number(f)), number(f), f.Varint(0, 1) == 1
	most := min(maxParts, int64(len(content)))
	d.loose, d.blocks = int(f.Varint(0, most)), int(f.Varint(0, most))
	d.parts = make([]part, d.loose+d.blocks+int(f.Varint(0, most)))
	log := d.Name.To - d.Name.From
	left := log + runHead + log/maxBlock*runHead + log/8 // each run of loose bytes has a head
	for i := range d.parts {
		p := &d.parts[i]
		p.at, p.size = d.size, f.Varint(frameHead, d.Name.MaxSize()-d.size)
		if i < d.loose+d.blocks {
			p.length = f.Varint(1, left)
			left -= p.length
		} else {
			p.length = f.Varint(0, p.size)
		}
		p.crc, d.size = uint32(f.Varint(0, math.MaxUint32)), d.size+p.size
	}
	d.rows = f.Rest()
	for r := (Row{}); f.More(); {
		nextRow(f, &r, d.blocks)
	}
	return f.Err() == nil && inOneSegment(d.Name, d.SegmentSize)
}

// Rows yields the rows, ordered by topic, queue and block. Each is valid until the next.
func (d *Directory) Rows() iter.Seq[*Row] {
	return func(yield func(*Row) bool) {
		var r Row
		for f := new(codec.NewReader(d.rows)); f.More(); {
			nextRow(f, &r, d.blocks)
			if !yield(&r) {
				return
			}
		}
	}
}

// BlockRange returns where a block lies in the object. Each block starts where the one before it ends.
func (d *Directory) BlockRange(block int) (at, n int64) {
	p := d.parts[d.loose+block]
	return p.at, p.size
}

// Length returns the bytes of the records in some blocks.
func (d *Directory) Length(blocks []int) (n int) {
	for _, block := range blocks {
		n += int(d.parts[d.loose+block].length)
	}
	return n
}
