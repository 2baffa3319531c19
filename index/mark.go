package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Mark describes the last file at some moment, together with a hash that proves it. Nothing in an index file shows whether
// it is torn. With a mark that is kept elsewhere, the file need not be rebuilt after an unclean stop ([Index.Prove]). All
// files before it were full at that moment.
type Mark struct {
	File   string // 17 digits
	Header Header // IndexCount is at least 2
	Sum    uint64 // xxhash64 of the entries that the header counts, 20 bytes each
	// State is the hash's state before the last few entries, as xxhash.Digest marshals it. The next mark continues from it.
	State []byte
}

// stateStep is how many entries are a whole number of the hash's blocks of 32 bytes. After so many, a state holds no extra
// bytes.
const stateStep = 8

// inState returns how many of a header's entries are in the state of its mark.
func inState(h Header) int32 { return h.Keys() - h.Keys()%stateStep }

// Mark returns the mark of the last file. It returns nil if there is no file, or if the last file has no entries, has a
// damaged header or is full; [Index.FullThrough] covers full files. The mark may be trusted after a later [Index.Sync] has
// succeeded. Mark reads the entries put since its last call, and all of them at the first call. It does not delay puts.
func (x *Index) Mark() (*Mark, error) {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	f, h := x.marked()
	if f == nil {
		return nil, nil
	}
	if f.summed == 0 {
		f.sum.Reset()
	}
	m := &Mark{File: f.name, Header: h}
	err := mappedfile.Guard(f.path, func() (err error) {
		steps := inState(h)
		_, _ = f.sum.Write(f.b[f.shape.entryPos(f.summed+1):f.shape.entryPos(steps+1)]) // never fails
		f.summed = steps
		all := f.sum
		_, _ = all.Write(f.b[f.shape.entryPos(steps+1):f.shape.entryPos(h.IndexCount)])
		m.Sum = all.Sum64()
		m.State, err = f.sum.MarshalBinary()
		return err
	})
	if err != nil {
		f.summed = 0 // the added entries are unknown
		return nil, err
	}
	return m, nil
}

// marked returns the file for a mark and its header, or nil.
func (x *Index) marked() (*file, Header) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.writable() != nil || len(x.files) == 0 {
		return nil, Header{}
	}
	f := x.files[len(x.files)-1]
	if f.damaged != nil || f.full() || f.header.Keys() == 0 {
		return nil, Header{}
	}
	return f, f.header
}

// Resume continues from the state of a mark that is known to describe the last file as it is, so that the next [Index.Mark]
// reads only later entries. It ignores other marks. Call it before the first put.
func (x *Index) Resume(m *Mark) {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	f, h := x.marked()
	if f != nil && m != nil && f.name == m.File && h == m.Header {
		f.resume(m)
	}
}

// resume continues from the state of a mark of this file.
func (f *file) resume(m *Mark) {
	f.summed = 0
	if f.sum.UnmarshalBinary(m.State) == nil {
		f.summed = inState(m.Header)
	}
}

// Proof is a mark that was found to be true.
type Proof struct {
	Mark
	// Changed reports that the header, the slots or the bytes after the entries differ from the mark, so that
	// [Index.TakeUp] will change the file.
	Changed bool

	slots []int32 // the newest entry of each slot
}

// Prove reports whether the entries of a mark are unchanged. It returns nil if not, and also if the file is gone, has
// another shape or a damaged header. An error comes from reading. Prove changes nothing. It needs 4 bytes of memory for
// each slot, which the proof keeps.
func (x *Index) Prove(m *Mark) (*Proof, error) {
	x.mu.RLock()
	i := slices.IndexFunc(x.files, func(f *file) bool { return m != nil && f.name == m.File })
	if i < 0 || x.files[i].damaged != nil {
		x.mu.RUnlock()
		return nil, nil
	}
	f := x.files[i]
	have := f.header
	x.mu.RUnlock()
	h := m.Header
	if h.Check(f.shape) != nil || h.Keys() == 0 || have.IndexCount < h.IndexCount {
		return nil, nil
	}
	d, err := ScanFile(f.path, f.h, f.shape.Size(), f.shape.Slots)
	if err != nil {
		return nil, err
	}
	d.Header = h
	p := &Proof{Mark: *m, Changed: have != h, slots: make([]int32, f.shape.Slots)}
	sum, last, err := p.readEntries(d)
	if err != nil || sum != m.Sum || last != h.EndOffset {
		return nil, err
	}
	return p, p.compare(d)
}

// readEntries returns the hash of the entries and the offset of the last one, and computes the slots from them.
func (p *Proof) readEntries(d *Dump) (sum uint64, last int64, err error) {
	var digest xxhash.Digest
	digest.Reset()
	number := int32(0)
	err = d.windows(d.Shape.entryPos(1), d.Shape.entryPos(d.Header.IndexCount), func(_ int64, b []byte) bool {
		_, _ = digest.Write(b) // never fails
		for ; len(b) > 0; b = b[EntrySize:] {
			number++
			e := decodeEntry(b)
			p.slots[Slot(e.KeyHash, d.Shape.Slots)] = number
			last = e.PhysicalOffset
		}
		return true
	})
	return digest.Sum64(), last, err
}

// compare finds out whether the slots and the bytes after the entries are as they should be.
func (p *Proof) compare(d *Dump) error {
	if p.Changed {
		return nil
	}
	slots := p.slots
	err := d.windows(HeaderSize, d.Shape.entryPos(0), func(_ int64, b []byte) bool {
		for ; len(b) > 0 && !p.Changed; b, slots = b[SlotSize:], slots[1:] {
			p.Changed = int32(binary.BigEndian.Uint32(b)) != slots[0]
		}
		return !p.Changed
	})
	if err != nil || p.Changed {
		return err
	}
	from := d.Shape.entryPos(d.Header.IndexCount)
	return d.windows(from, min(from+reserveStep, d.Shape.Size()), func(_ int64, b []byte) bool {
		p.Changed = !mappedfile.AllZero(b)
		return !p.Changed
	})
}

// TakeUp makes the index end where a proof ends, which must be in the last file. It removes everything after the proof's
// entries and rebuilds the slots from them. Later puts continue there. The next [Index.Sync] makes the change durable.
// Errors are those of [Index.Put]. On a full disk the change may wait for the next key; queries follow the proof meanwhile.
func (x *Index) TakeUp(p *Proof) error {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.writable(); err != nil {
		return err
	}
	if n := len(x.files); n == 0 || x.files[n-1].name != p.File {
		return fmt.Errorf("%w: a proof of %s, which is not the last file", errHeader, p.File)
	}
	f := x.files[len(x.files)-1]
	f.resume(&p.Mark)
	visible := f.header != p.Header // the next opening would notice that the change is missing
	f.header, f.pending = p.Header, p
	err := x.prepareWrite(f)
	switch {
	case !errors.Is(err, syscall.ENOSPC):
		return err
	case visible:
		return nil
	}
	return x.applyPending(f) // usually no byte differs
}

// prepareWrite applies a pending proof. Unless the file is young, it also reserves blocks for the next entries.
func (x *Index) prepareWrite(f *file) error {
	if f.isYoung() && f.pending != nil {
		return x.applyPending(f)
	}
	if err := f.reserve(); err != nil || f.pending == nil {
		return err
	}
	return x.applyPending(f)
}

func (x *Index) applyPending(f *file) error {
	if err := mappedfile.Guard(f.path, func() error { return f.applyProof(f.pending) }); err != nil {
		f.reserved = 0 // no put may pass prepareWrite
		return x.failWrite(f, err)
	}
	f.pending = nil
	return nil
}

// applyProof changes the bytes that differ from the proof. It reads without the mapping, because the file may have holes.
func (f *file) applyProof(p *Proof) error {
	f.dirty, f.dirtyFrom = true, f.shape.entryPos(p.Header.IndexCount)
	f.dirtyTo = f.dirtyFrom
	buf := make([]byte, min(reserveStep, f.shape.Size()))
	for from := f.dirtyFrom; from < f.shape.Size(); f.dirtyTo = from {
		b := buf[:min(reserveStep, f.shape.Size()-from)]
		if err := readFull(f.h, b, from); err != nil {
			return err
		}
		if mappedfile.AllZero(b) {
			break
		}
		for len(b) > 0 {
			n := min(int64(len(b)), mappedfile.PageSize-from%mappedfile.PageSize)
			if !mappedfile.AllZero(b[:n]) {
				clear(f.b[from : from+n])
			}
			b, from = b[n:], from+n
		}
	}
	if err := f.setSlots(p.slots, buf); err != nil {
		return err
	}
	if !slices.Equal(f.b[:HeaderSize], p.Header.AppendTo(nil)) { // on btrfs even an identical write needs space
		p.Header.put(f.b)
	}
	return nil
}

// setSlots writes the slots that differ from want. It reads them into buf.
func (f *file) setSlots(want []int32, buf []byte) error {
	pos := f.shape.slotPos(0)
	for part := range slices.Chunk(want, len(buf)/SlotSize) {
		if err := readFull(f.h, buf[:len(part)*SlotSize], pos); err != nil {
			return err
		}
		for i, number := range part {
			if int32(binary.BigEndian.Uint32(buf[i*SlotSize:])) != number {
				if f.young != nil {
					if err := f.reserveBytes(pos, SlotSize); err != nil {
						return err
					}
				}
				binary.BigEndian.PutUint32(f.b[pos:], uint32(number))
			}
			pos += SlotSize
		}
	}
	return nil
}
