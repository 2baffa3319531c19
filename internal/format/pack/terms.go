package pack

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/message"
)

const (
	entrySize   = 5    // 3 bytes of a term, and a block number
	pageEntries = 1024 // on average
	// maxEntries bounds the encoder's memory. A pack with more has no key pages.
	maxEntries = 1 << 21
)

// Term is the hash under which the key pages list a block. Its top 24 bits choose the page, and the next 24 are in the entry.
type Term uint64

// KeyTerm returns the term of a word of KEYS, a UNIQ_KEY or the name of a light queue.
// It ignores separators of properties at the end, as 3.1 does.
func KeyTerm(key string) Term { return Term(xxhash.Sum64String(strings.TrimRight(key, "\x01"))) }

// OffsetTerm returns the term of the record at a physical offset.
func OffsetTerm(physicalOffset int64) Term {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(physicalOffset))
	return Term(xxhash.Sum64(b[:]))
}

func (t Term) page(pages int) int { return int(uint64(t) >> 40 * uint64(pages) >> 24) }

// keyIndex collects the key pages of a pack.
type keyIndex struct {
	entries []Term // the low 16 bits are the block
	full    bool
	page    []byte
}

func (x *keyIndex) reset() { x.entries, x.full = x.entries[:0], false }

// add lists a record. It takes each occurrence of a property, because the lines of RocketMQ disagree on which one counts.
func (x *keyIndex) add(r *commitlog.Record, block int) {
	x.put(OffsetTerm(r.PhysicalOffset), block)
	for rest := r.Properties; len(rest) > 0; {
		var item, word []byte
		item, rest = cut(rest, 2)
		name, value := cut(item, 1)
		separator := byte(2) // never in a value
		switch string(name) {
		case message.PropertyUniqueKey:
		case message.PropertyKeys:
			separator = ' '
		case message.PropertyMultiDispatch:
			separator = ','
		default:
			continue
		}
		for len(value) > 0 {
			if word, value = cut(value, separator); len(word) > 0 {
				x.put(Term(xxhash.Sum64(bytes.TrimRight(word, "\x01"))), block)
			}
		}
	}
}

func cut(b []byte, separator byte) (before, after []byte) {
	if i := bytes.IndexByte(b, separator); i >= 0 {
		return b[:i], b[i+1:]
	}
	return b, nil
}

func (x *keyIndex) put(t Term, block int) {
	if len(x.entries) == maxEntries {
		x.entries, x.full = x.entries[:0], true
	}
	if !x.full {
		x.entries = append(doubled(x.entries), t&^0xFFFF|Term(block))
	}
}

// size returns about how many bytes the pages take in the object.
func (x *keyIndex) size() int { return len(x.entries) * (entrySize + 1) }

// pages yields the pages. Each is valid until the next.
func (x *keyIndex) pages() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		slices.Sort(x.entries)
		rest := slices.Compact(x.entries)
		pages := (len(rest) + pageEntries - 1) / pageEntries
		for i := range pages {
			for x.page = x.page[:0]; len(rest) > 0 && rest[0].page(pages) == i; rest = rest[1:] {
				x.page = binary.BigEndian.AppendUint32(append(x.page, byte(rest[0]>>32)), uint32(rest[0]))
			}
			if !yield(x.page) {
				return
			}
		}
	}
}

// PageRange returns where the key page of a term lies in the object. Without key pages ok is false, and any block may have it.
func (d *Directory) PageRange(t Term) (at, n int64, ok bool) {
	if len(d.parts) == d.loose+d.blocks {
		return 0, 0, false
	}
	p := d.parts[d.pageOf(t)]
	return p.at, p.size, true
}

func (d *Directory) pageOf(t Term) int {
	return d.loose + d.blocks + t.page(len(d.parts)-d.loose-d.blocks)
}

// Lookup returns the blocks that may have a term. frame holds the bytes that [Directory.PageRange] names.
func (z *Decoder) Lookup(d *Directory, t Term, frame []byte) (blocks []int, err error) {
	i := d.pageOf(t)
	page, err := z.payload(d, i, frame)
	if err != nil {
		return nil, err
	}
	for e := range slices.Chunk(page, entrySize) {
		if len(e) < entrySize || int(binary.BigEndian.Uint16(e[3:])) >= d.blocks {
			return nil, d.Name.corrupt(d.parts[i].at, "a key page names none of the %d blocks", d.blocks)
		}
		if binary.BigEndian.Uint32(e)>>8 == uint32(t>>16)&0xFFFFFF {
			blocks = append(blocks, int(binary.BigEndian.Uint16(e[3:])))
		}
	}
	return blocks, nil
}
