package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
	"github.com/rocketstore/rocketstore/internal/text/mapfail"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// file is one index file of an [Index]. Index.mu guards it, but a sync uses h and m while it holds only Index.syncMu.
type file struct {
	name  string // 17 digits
	path  string // including the directory
	shape Shape
	h     mappedfile.File
	m     mappedfile.Mapping // nil if the index is read-only
	b     []byte             // the bytes of m
	pages *pagecache.Map     // of b; may be nil

	// header is the file's header, with an IndexCount of at least 1. While writing, head is updated first and the file
	// follows.
	header  Header
	damaged error // the header is impossible: the file is read as far as possible and never written
	gone    bool  // closed or dropped

	pending *Proof // see Index.TakeUp; the file's header and slots do not show it yet

	young      []bool // which of the first pages have got blocks, or nil; see beginYouth
	youngPages int64  // how many

	reserved           int64 // entries up to here have blocks; 0: header and slots have none either
	singly             int   // so many more keys get only their own blocks; see reserveKey
	dirty              bool  // written since the last sync
	dirtyFrom, dirtyTo int64 // the range of entry bytes written since then
	durable            bool  // full, and synced after that

	// The hash of the first summed entries, for the next mark. Index.syncMu guards both fields.
	sum    xxhash.Digest
	summed int32
}

// openFile opens an existing file. If its size does not fit the shape, the error is a [*mappedfile.CorruptError] with both
// sizes. For an empty file it returns nil.
func openFile(fsys mappedfile.FS, f *file, readOnly bool) (*file, error) {
	flag := os.O_RDWR
	if readOnly {
		flag = os.O_RDONLY
	}
	h, err := fsys.OpenFile(f.path, flag, 0)
	if err != nil {
		return nil, err
	}
	f.h = h
	size, err := h.Size()
	if err == nil && size == 0 {
		return nil, h.Close()
	}
	if want := f.shape.Size(); err == nil && size != want {
		err = f.corrupt(0, fmt.Errorf("%w: %d bytes, where %d slots and %d entries make %d", errSize, size, f.shape.Slots, f.shape.Entries, want))
	}
	if err == nil {
		f.header, f.damaged, err = f.readHeader()
	}
	if err == nil && !readOnly {
		err = f.mapAll()
	}
	if err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return f, nil
}

// readHeader reads the header. Damaged says why it is impossible.
func (f *file) readHeader() (h Header, damaged, err error) {
	var raw [HeaderSize]byte
	if err := readFull(f.h, raw[:], 0); err != nil {
		return h, nil, fmt.Errorf("%s: %w", f.path, err)
	}
	h = decodeHeader(raw[:])
	if err := h.Check(f.shape); err != nil {
		damaged = f.corrupt(0, err)
	}
	h.IndexCount = h.next()
	return h, damaged, nil
}

func (f *file) mapAll() (err error) {
	if f.m, err = f.h.Map(f.shape.Size(), mappedfile.ReadWrite); err != nil {
		return mapfail.Error(f.path, f.shape.Size(), err)
	}
	f.b = f.m.Bytes()
	if pagecache.Supports(f.h) {
		f.pages = pagecache.New(f.b, f.h, true, nil)
	}
	return nil
}

func (f *file) corrupt(off int64, err error) error {
	return &mappedfile.CorruptError{File: f.path, Offset: off, Err: err}
}

// full reports whether the file has no room for another entry, as Java counts.
func (f *file) full() bool { return f.header.IndexCount >= f.shape.Entries }

// at returns n bytes of the file, in buf or in the mapping. The caller guards against faults.
func (f *file) at(off int64, n int, buf []byte) ([]byte, error) {
	if f.b != nil {
		mayBeHole := f.reserved == 0 && !f.full() && off < f.shape.entryPos(0)
		if mayBeHole { // on tmpfs, reading a mapped hole needs a block
			if err := readFull(f.h, buf[:n], off); err == nil {
				return buf[:n], nil
			}
		}
		return f.b[off : off+int64(n)], nil
	}
	err := readFull(f.h, buf[:n], off)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = f.corrupt(off, fmt.Errorf("%w: the file ends before %d", errShort, off+int64(n)))
	}
	return buf[:n], err
}

// slot returns the value of a slot of a mapped file.
func (f *file) slot(slot int32) int32 {
	return int32(binary.BigEndian.Uint32(f.b[f.shape.slotPos(slot):]))
}

func (f *file) entry(number int32) Entry { return decodeEntry(f.b[f.shape.entryPos(number):]) }

// touch reads the slots of hashes, so that the processor loads them while it goes on.
func (f *file) touch(hashes []int32) (all int32) {
	for _, hash := range hashes {
		all |= f.slot(Slot(hash, f.shape.Slots))
	}
	return all
}

// put writes the next entry: first the entry, then its slot, then the header, so that readers never see an entry that is
// not there yet. The file must have room and reserved blocks.
func (f *file) put(r *rules, hash int32, k *Hashed) {
	n, slot := f.header.IndexCount, Slot(hash, f.shape.Slots)
	previous, pos := f.previous(slot, n), f.shape.entryPos(n)
	e := Entry{hash, k.PhysicalOffset, r.timeDiff(k.StoreTimestamp, f.header.BeginTimestamp), previous}
	e.put(f.b[pos:])
	binary.BigEndian.PutUint32(f.b[f.shape.slotPos(slot):], uint32(n))
	h, slots := &f.header, f.header.SlotCount
	if r.countsAll || previous == 0 {
		slots++
	}
	begin, beginTime := h.BeginOffset, h.BeginTimestamp
	if n <= 1 {
		begin, beginTime = k.PhysicalOffset, k.StoreTimestamp
	}
	// Field by field: copying a Header makes BenchmarkPut a tenth slower. After a fault, f.head is unchanged.
	putHeader(f.b, beginTime, k.StoreTimestamp, begin, k.PhysicalOffset, slots, n+1)
	h.BeginTimestamp, h.EndTimestamp, h.BeginOffset, h.EndOffset = beginTime, k.StoreTimestamp, begin, k.PhysicalOffset
	h.SlotCount, h.IndexCount = slots, n+1
	if !f.dirty || f.dirtyTo == 0 {
		f.dirtyFrom = pos
	}
	f.dirty, f.dirtyTo = true, pos+EntrySize
}

// previous returns the entry before n in the chain of a slot; n is the next entry to be written. As in Java, a value out of
// range means none. A slot that already holds n comes from a put that was killed before it wrote the header. The same entry
// is about to be written again; Java would link it to itself and lose the chain.
func (f *file) previous(slot, n int32) int32 {
	switch old := f.slot(slot); {
	case old <= 0 || old > n:
		return 0
	case old < n:
		return old
	}
	if e := f.entry(n); Slot(e.KeyHash, f.shape.Slots) == slot && e.Check(n) == nil {
		return e.Previous
	}
	return 0
}

// close closes the file without a sync.
func (f *file) close() error {
	if f.gone {
		return nil
	}
	f.gone, f.b = true, nil
	var err error
	if f.m != nil {
		f.pages.Close()
		err = f.m.Unmap()
	}
	return errors.Join(err, f.h.Close())
}
