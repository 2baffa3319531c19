package erase

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// condition says how much of a record a piece has.
type condition uint8

const (
	sound   condition = iota
	damaged           // a header, and a wrong CRC or wrong lengths
	scrap             // bytes without a header
)

// Positions in a record.
const (
	posMagic          = 4
	posBodyCRC        = 8
	posPhysicalOffset = 28
	posSysFlag        = 36
	posBody           = 88 // with IPv4 hosts
	ipv6Extra         = 12
)

const magicPrefix = "\xDA\xA3\x20"

// span is the place of a piece in its file.
type span struct {
	at, size  int
	condition condition
}

// piece is a record, or what is left of one. The record's slices alias raw. A scrap has no record.
type piece struct {
	span
	raw []byte
	rec commitlog.Record
}

// read decodes the piece from its bytes.
func (s span) read(raw []byte) *piece {
	p := &piece{span: s, raw: raw}
	if s.condition != scrap {
		p.rec, _ = salvage(raw)
	}
	return p
}

// contents is the bytes of a file that may hold records anywhere.
type contents struct {
	b        []byte
	base     int64         // physical offset of the first byte, or -1 if the file is not a segment
	nextData func(int) int // skips holes
}

// pieces yields everything but zeros and the headers of blanks, without overlaps. Unlike a scan of the log, it continues
// after the log's end and accepts records at any place. A piece is valid until the next one.
func (c contents) pieces() iter.Seq[*piece] {
	return func(yield func(*piece) bool) {
		var p piece
		for at := c.skipZeros(0); at < len(c.b); at = c.skipZeros(at + p.size) {
			if commitlog.IsBlank(c.b[at:]) {
				p.size = commitlog.BlankSize
				continue
			}
			c.cut(at, &p)
			if !mappedfile.AllZero(p.raw[:min(p.size, 2*commitlog.BlankSize)]) && !yield(&p) {
				return
			}
		}
	}
}

// skipZeros passes over zeros, except those that may begin a record's size.
func (c contents) skipZeros(from int) int {
	for at := from; at < len(c.b); at = c.nextData(at) {
		page := c.b[at:min(len(c.b), at+mappedfile.PageSize-at%mappedfile.PageSize)]
		if at == from && !mappedfile.AllZero(page[:min(len(page), posMagic)]) {
			return from
		}
		if !mappedfile.AllZero(page) {
			return max(from, at+len(page)-len(bytes.TrimLeft(page, "\x00"))-posMagic)
		}
		at += len(page)
	}
	return len(c.b)
}

// cut sets p to the piece that starts at a position.
func (c contents) cut(at int, p *piece) {
	var err error
	p.rec, err = commitlog.Decode(c.b[at:])
	whole := err == nil && !c.overlaps(at, at+int(p.rec.Size))
	switch {
	case whole && p.rec.Check() == nil:
		p.span = span{at, int(p.rec.Size), sound}
	case whole && c.isPlaced(at):
		p.span = span{at, int(p.rec.Size), damaged}
	default:
		*p = piece{span: c.cutRemains(at)}
		if p.condition == damaged {
			p.rec, _ = salvage(c.b[at:][:p.size])
		}
	}
	p.raw = c.b[at:][:p.size]
}

// overlaps reports whether a record of the log was written over the end of the record at from. No checksum shows that.
func (c contents) overlaps(from, to int) bool {
	if c.base < 0 {
		return false
	}
	placed := c.isPlaced(from)
	meetsNextRecord := placed && c.hasMagic(to) && c.isPlaced(to)
	if meetsNextRecord {
		return false
	}
	for at := from + 1; at < to; at++ {
		if c.hasMagic(at) && c.isPlaced(at) {
			if r, err := commitlog.Decode(c.b[at:]); err == nil && (!placed || at+int(r.Size) >= to) {
				return true
			}
		}
	}
	return false
}

// cutRemains measures a piece whose lengths cannot be trusted. It never includes a part of a valid record.
func (c contents) cutRemains(at int) span {
	if c.hasMagic(at) || c.isPlaced(at) {
		_, size := salvage(c.b[at:])
		if stated := int64(binary.BigEndian.Uint32(c.b[at:])); stated < int64(len(c.b)-at) {
			size = max(size, int(stated))
		}
		end := at + 1
		for end < at+size && !c.isBoundary(end) {
			end++
		}
		if _, size = salvage(c.b[at:end]); size > 0 {
			return span{at, end - at, damaged}
		}
	}
	end := at + 1
	for zeros := 0; end < len(c.b) && zeros < mappedfile.PageSize && !c.hasMagic(end) && !commitlog.IsBlank(c.b[end:]); end++ {
		zeros++
		if c.b[end] != 0 {
			zeros = 0
		}
	}
	return span{at, end - at, scrap}
}

func (c contents) hasMagic(at int) bool {
	return at+commitlog.BlankSize <= len(c.b) && string(c.b[at+posMagic:][:len(magicPrefix)]) == magicPrefix
}

// isPlaced reports whether a header at this position states its true physical offset.
func (c contents) isPlaced(at int) bool {
	return c.base >= 0 && at+posSysFlag <= len(c.b) && int64(binary.BigEndian.Uint64(c.b[at+posPhysicalOffset:])) == c.base+int64(at)
}

// isBoundary reports whether a record, or the blank that ends the file, starts at a position.
func (c contents) isBoundary(at int) bool {
	if !c.hasMagic(at) {
		return commitlog.IsBlank(c.b[at:]) && int(binary.BigEndian.Uint32(c.b[at:])) == len(c.b)-at
	}
	_, err := commitlog.Decode(c.b[at:])
	return err == nil || c.isPlaced(at)
}

// salvage decodes as much of a record as b has, whatever its magic and total size say. The size is 0 without a whole header.
func salvage(b []byte) (r commitlog.Record, size int) {
	if r, err := commitlog.Decode(b); err == nil {
		return r, int(r.Size)
	}
	if len(b) < posBody {
		return r, 0
	}
	size = posBody
	for _, ipv6 := range []message.SysFlag{message.FlagBornHostIPv6, message.FlagStoreHostIPv6} {
		if message.SysFlag(binary.BigEndian.Uint32(b[posSysFlag:])).Has(ipv6) {
			size += ipv6Extra
		}
	}
	if len(b) < size {
		return r, 0
	}
	empty := make([]byte, size+3) // the same header, without body, topic and properties
	size -= 4
	copy(empty, b[:size])
	binary.BigEndian.PutUint32(empty, uint32(len(empty)))
	binary.BigEndian.PutUint32(empty[posMagic:], commitlog.MagicV1)
	r, _ = commitlog.Decode(empty)
	field := func(width int) []byte {
		n := int64(0)
		for ; width > 0 && size < len(b); width, size = width-1, size+1 {
			n = n<<8 | int64(b[size])
		}
		text := b[size:][:min(n, int64(len(b)-size))]
		size += len(text)
		return text
	}
	topicWidth := 1
	if binary.BigEndian.Uint32(b[posMagic:]) == commitlog.MagicV2 {
		topicWidth = 2
	}
	r.Body, r.Topic, r.Properties = field(4), field(topicWidth), field(2)
	r.Size = int32(size)
	return r, size
}
