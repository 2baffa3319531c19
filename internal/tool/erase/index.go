package erase

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// rekey is the change of one key of a record.
type rekey struct {
	from, to int32 // signed hashes
	live     bool  // the record lies at its physical offset, which another one may have otherwise
	// The record's id has the same hash. Its entry comes first, and stays.
	afterID bool
}

// indexFile is an index file, and the new hashes of its entries by their numbers.
type indexFile struct {
	file
	shape  index.Shape
	hashes map[int32]int32
}

// trackKeys records the keys that differ between two versions of a record.
func (p *Plan) trackKeys(f *file, old, fresh *piece) {
	if !f.isLive(old) && f.area != inLost {
		return
	}
	topic, after := string(old.rec.Topic), slices.Collect(words(keysOf(&fresh.rec)))
	id := message.Lookup(old.rec.Properties, message.PropertyUniqueKey)
	for i, key := range slices.Collect(words(keysOf(&old.rec))) {
		if i < len(after) && !bytes.Equal(key, after[i]) {
			k := rekey{index.KeyHash(topic, string(key)), index.KeyHash(topic, string(after[i])), f.isLive(old), bytes.Equal(key, id)}
			p.rekeys[old.rec.PhysicalOffset] = append(p.rekeys[old.rec.PhysicalOffset], k)
		}
	}
}

// planIndex finds the entries of the changed keys, and drops the other files from p.indexes.
func (p *Plan) planIndex(ctx context.Context) error {
	if len(p.rekeys) == 0 || len(p.indexes) == 0 {
		p.indexes = nil
		return nil
	}
	usual, _, err := index.InferDir(p.fsys, recovery.IndexDir)
	if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	marker, err := ownfile.LoadMarker(p.fsys)
	if err == nil && usual.Slots == 0 {
		usual = index.Shape{Slots: marker.IndexSlots, Entries: marker.IndexEntries}
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	id, err := derive.Identify(p.fsys)
	if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	s := entrySearch{Plan: p, oldLine: err == nil && id.Line == dialect.V31().Name, previous: -1}
	for _, x := range p.indexes {
		x.shape = usual
		if err := p.view(&x.file, func(c contents) error { s.search(x, c.b); return ctx.Err() }); err != nil {
			return err
		}
		p.IndexEntries += len(x.hashes)
	}
	p.indexes = slices.DeleteFunc(p.indexes, func(x *indexFile) bool { return len(x.hashes) == 0 })
	return nil
}

// entrySearch reads the index files in order, because the entries of one record may lie in two of them.
type entrySearch struct {
	*Plan
	oldLine  bool  // 3.1 stores signed hashes, and does not index ids
	previous int64 // physical offset in the last entry
}

func (s *entrySearch) search(x *indexFile, b []byte) {
	if x.shape.Slots == 0 || x.shape.Size() != int64(len(b)) {
		x.shape, _, _ = index.InferShape(x.name, bytes.NewReader(b), int64(len(b))) // zero after an error
	}
	h, _ := index.DecodeHeader(b) // zero for a short file
	if x.shape.Slots == 0 || h.Check(x.shape) != nil {
		if h.IndexCount > 1 && x.area != inLost {
			s.cannotReach(x.name, "a damaged index file, which may keep hashes of the keys: rebuild the index")
		}
		return
	}
	x.hashes = map[int32]int32{}
	for n := int32(1); n <= h.Keys(); n++ {
		e, _ := index.DecodeEntry(b[x.entryAt(n):])
		for _, k := range s.rekeys[e.PhysicalOffset] {
			ofID := k.afterID && !s.oldLine && e.PhysicalOffset != s.previous
			ofOtherRecord := !k.live && x.area != inLost
			ofOtherKey := e.KeyHash != k.from && e.KeyHash != message.AbsHash(k.from)
			if ofID || ofOtherRecord || ofOtherKey {
				continue
			}
			x.hashes[n] = message.AbsHash(k.to)
			if s.oldLine && k.to != math.MinInt32 {
				x.hashes[n] = k.to
			}
		}
		s.previous = e.PhysicalOffset
	}
}

func (x *indexFile) entryAt(number int32) int64 {
	return index.HeaderSize + int64(x.shape.Slots)*index.SlotSize + int64(number)*index.EntrySize
}

// patch writes the new hashes, and links the chains that they leave and join again. The old content is b.
func (x *indexFile) patch(b []byte, to io.WriterAt) error {
	newest := map[int32]int32{} // by slot
	for n, hash := range x.hashes {
		e, _ := index.DecodeEntry(b[x.entryAt(n):])
		newest[index.Slot(e.KeyHash, x.shape.Slots)], newest[index.Slot(hash, x.shape.Slots)] = 0, 0
	}
	h, _ := index.DecodeHeader(b)
	for n := int32(1); n <= h.Keys(); n++ {
		old, _ := index.DecodeEntry(b[x.entryAt(n):])
		e := old
		if hash, ok := x.hashes[n]; ok {
			e.KeyHash = hash
		}
		slot := index.Slot(e.KeyHash, x.shape.Slots)
		if previous, ok := newest[slot]; ok {
			e.Previous, newest[slot] = previous, n
		}
		if e != old {
			if _, err := to.WriteAt(e.AppendTo(nil), x.entryAt(n)); err != nil {
				return err
			}
		}
	}
	added := int32(0) // slots in use
	for slot, n := range newest {
		at := index.HeaderSize + int64(slot)*index.SlotSize
		added += min(n, 1) - int32(min(binary.BigEndian.Uint32(b[at:]), 1))
		if _, err := to.WriteAt(binary.BigEndian.AppendUint32(nil, uint32(n)), at); err != nil {
			return err
		}
	}
	// The count may be too high. It is not lowered, because a changed header makes the next opening read the whole log.
	h.SlotCount = max(h.SlotCount, min(h.SlotCount+added, h.Keys()))
	_, err := to.WriteAt(h.AppendTo(nil), 0)
	return err
}
