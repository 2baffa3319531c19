package rocksdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	footerSize     = 53
	tableMagic     = 0x88e241b785f4cff7
	crc32cChecksum = 1
)

// table is one .sst file, as the manifest describes it.
type table struct {
	name              string
	number, size      uint64
	smallest, largest []byte                     // keys, including the bounds of deleted ranges
	index             atomic.Pointer[tableIndex] // set by the first scan
}

type tableIndex struct {
	blocks  []indexedBlock
	deleted []deletedRange
}

type indexedBlock struct {
	limit []byte // no key in the block is greater
	handle
}

// loadIndex returns the table's index. It reads f only on the first call.
func (t *table) loadIndex(f mappedfile.File) (*tableIndex, error) {
	if x := t.index.Load(); x != nil {
		return x, nil
	}
	meta, index, err := t.readFooter(f)
	if err != nil {
		return nil, err
	}
	x, named, properties := &tableIndex{}, make(map[string]handle), make(map[string]string)
	err = t.eachPair(f, meta, func(b *block) { named[string(b.key)] = newDecoder(b.value).handle() })
	if err == nil {
		err = t.eachPair(f, named["rocksdb.properties"], func(b *block) { properties[string(b.key)] = string(b.value) })
	}
	if h, ok := named["rocksdb.range_del"]; ok && err == nil {
		err = t.eachPair(f, h, func(b *block) {
			from, sequence, _ := b.splitKey(b.key)
			x.deleted = append(x.deleted, deletedRange{bytes.Clone(from), b.value, sequence})
		})
	}
	if err == nil {
		x.blocks, err = t.readIndexBlock(f, index, properties)
	}
	if err != nil {
		return nil, err
	}
	t.index.Store(x)
	return x, nil
}

func (t *table) readFooter(f mappedfile.File) (meta, index handle, err error) {
	size, err := f.Size()
	if err != nil {
		return meta, index, err
	}
	if uint64(size) != t.size || size < footerSize {
		return meta, index, errorAt(t.name, 0, fmt.Errorf("%d bytes, but the manifest says %d", size, t.size))
	}
	var b [footerSize]byte
	if n, err := f.ReadAt(b[:], size-footerSize); n < len(b) {
		return meta, index, fmt.Errorf("%s: %w", t.name, err)
	}
	d := newDecoder(b[1:])
	switch version := binary.LittleEndian.Uint32(b[footerSize-12:]); {
	case binary.LittleEndian.Uint64(b[footerSize-8:]) != tableMagic:
		d.Fail(errors.New("wrong magic for a block-based table"))
	case version < 4 || version > 5:
		d.Fail(unsupported("table format %d", version))
	case b[0] != crc32cChecksum:
		d.Fail(unsupported("checksum type %d", b[0]))
	}
	meta, index = d.handle(), d.handle()
	return meta, index, errorAt(t.name, t.size-footerSize, d.Err())
}

func (t *table) readIndexBlock(f mappedfile.File, at handle, properties map[string]string) ([]indexedBlock, error) {
	isSet := func(name string) bool { return strings.Trim(properties["rocksdb."+name], "\x00") != "" }
	if isSet("block.based.table.index.type") || !isSet("index.value.is.delta.encoded") {
		return nil, errorAt(t.name, at.offset, unsupported("an index other than the default binary-search index"))
	}
	b, err := t.readBlock(f, at)
	if err != nil {
		return nil, err
	}
	var blocks []indexedBlock
	var h handle
	hasTrailers := !isSet("index.key.is.user.key")
	for room := maxBlockSize; b.nextHandle(&h); {
		key := b.key
		if hasTrailers {
			key, _, _ = b.splitKey(key)
		}
		room -= len(key)
		if room < 0 {
			b.Fail(errTruncated)
		}
		blocks = append(blocks, indexedBlock{bytes.Clone(key), h})
	}
	return blocks, errorAt(t.name, at.offset, b.Err())
}

func (t *table) eachPair(f mappedfile.File, h handle, visit func(*block)) error {
	b, err := t.readBlock(f, h)
	if err != nil {
		return err
	}
	for b.next() {
		visit(b)
	}
	return errorAt(t.name, h.offset, b.Err())
}

func (t *table) readBlock(f mappedfile.File, h handle) (*block, error) {
	if h.size > maxBlockSize || h.offset > t.size || h.size+blockTrailer > t.size-h.offset {
		return nil, errorAt(t.name, min(h.offset, t.size), fmt.Errorf("a block of %d bytes does not fit here", h.size))
	}
	raw := make([]byte, h.size+blockTrailer)
	if n, err := f.ReadAt(raw, int64(h.offset)); n < len(raw) {
		return nil, fmt.Errorf("%s: %w", t.name, err)
	}
	if checksum(raw[:h.size+1]) != binary.LittleEndian.Uint32(raw[h.size+1:]) {
		return nil, errorAt(t.name, h.offset, errChecksum)
	}
	plain, err := decompress(raw[h.size], raw[:h.size])
	if err != nil {
		return nil, errorAt(t.name, h.offset, err)
	}
	b, err := newBlock(plain)
	return b, errorAt(t.name, h.offset, err)
}
