package index

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// reserveStep is how many bytes of entries get disk blocks ahead of writing. The header and all slots get theirs at once,
// because entries use slots in random order. A young file is the exception.
const reserveStep = 1 << 20

// beginYouth makes a file with few keys take only the pages that they write to. It is for the only file of an index: the default
// slots have 20 MB, and most small stores use little of them.
func (f *file) beginYouth() {
	if f.m == nil || f.hasOutgrownYouth() {
		return
	}
	f.young = make([]bool, (f.shape.entryPos(1)+reserveStep)/mappedfile.PageSize+1)
	f.setReadAhead(false) // it makes large pages, and a write takes blocks for all of one
}

// hasOutgrownYouth reports whether the keys have taken a quarter of the slots' size, or their records half of it. Youth also ends
// with the first step of entries.
func (f *file) hasOutgrownYouth() bool {
	h, slots := &f.header, f.shape.entryPos(0)
	return f.youngPages >= slots/4/mappedfile.PageSize || h.EndOffset-h.BeginOffset >= slots/2 || int64(h.IndexCount)*EntrySize >= reserveStep
}

func (f *file) isYoung() bool { return f.young != nil && !f.hasOutgrownYouth() }

func (f *file) setReadAhead(on bool) {
	advice := mappedfile.Random
	if on {
		advice = mappedfile.Normal
	}
	_ = f.m.Advise(0, len(f.b), advice) // a failure only costs speed or disk
	mappedfile.SetReadAhead(f.h, on)
}

// reserveFirst gives a new file its blocks. A young one, or one on a full disk, gets only those of its header.
func (f *file) reserveFirst(young bool) error {
	if !young {
		if err := f.reserve(); !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		f.reserved, f.singly = 0, singleKeys
		if err := f.h.Truncate(0); err != nil { // frees what the failure has kept
			return err
		}
		if err := f.h.Truncate(f.shape.Size()); err != nil {
			return err
		}
	}
	return f.reserveBytes(0, HeaderSize)
}

// reserveBytes gives blocks to the pages that hold n bytes at pos.
func (f *file) reserveBytes(pos, n int64) error {
	for page := pos - pos%mappedfile.PageSize; page < pos+n; page += mappedfile.PageSize {
		i := int(page / mappedfile.PageSize)
		if i < len(f.young) && f.young[i] {
			continue
		}
		if err := f.h.Allocate(page, min(mappedfile.PageSize, f.shape.Size()-page)); err != nil {
			return fmt.Errorf("reserve %s: %w", f.path, err)
		}
		if i < len(f.young) {
			f.young[i] = true
			f.youngPages++
		}
	}
	return nil
}

// reserveKey is reserve for a young file or a nearly full disk. It takes only the blocks that the next key writes to.
func (f *file) reserveKey(hash int32) error {
	for _, part := range [...]struct{ at, n int64 }{
		{0, HeaderSize}, {f.shape.slotPos(Slot(hash, f.shape.Slots)), SlotSize}, {f.shape.entryPos(f.header.IndexCount), EntrySize},
	} {
		if err := f.reserveBytes(part.at, part.n); err != nil {
			return err
		}
	}
	return nil
}

// reserve makes sure that the next entry can be written. If the disk is full, it returns an error and writes nothing.
func (f *file) reserve() error {
	at := f.shape.entryPos(f.header.IndexCount)
	if at+EntrySize <= f.reserved {
		return nil
	}
	if f.reserved == 0 {
		if err := f.h.Allocate(0, f.shape.entryPos(1)); err != nil {
			return fmt.Errorf("reserve %s: %w", f.path, err)
		}
	}
	// The steps have fixed places. After an opening, the first one then needs no block that the file lacks.
	first := f.shape.entryPos(1)
	end := min(first+(at+EntrySize-first+reserveStep-1)/reserveStep*reserveStep, f.shape.Size())
	if at = max(at, f.reserved); at >= end {
		return nil // the file is full
	}
	if err := f.h.Allocate(at, end-at); err != nil {
		return fmt.Errorf("reserve %s: %w", f.path, err)
	}
	f.reserved = end
	if f.young != nil {
		f.young = nil
		f.setReadAhead(true)
	}
	return nil
}

// singleKeys is how many keys get their own blocks before reserve is tried again. Its failure may keep the blocks that it has got.
const singleKeys = 4096

// fit returns how many entries can be written before the file is full or more blocks must be reserved.
func (f *file) fit() int {
	n := f.header.IndexCount
	return int(min(int64(f.shape.Entries-n), (f.reserved-f.shape.entryPos(n))/EntrySize))
}
