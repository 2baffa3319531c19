// Package slots reads files that consist of entries of one fixed length. The transaction state table and the redo log of
// RocketMQ 3.1 have this form: numbered files of equal length, zeros where nothing was written yet, and no checksum.
//
// The packages txstate and redolog know what an entry means; this package knows where entries start and end. It does not
// lock: the caller protects the bytes that a method reads.
package slots

import (
	"fmt"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// recoverFiles is how many of the last files a thorough search for the end reads, as 3.1 does.
const recoverFiles = 3

// Files are the files of one table. A slot is counted from the start of the table: (file start + position) / Size.
type Files struct {
	*mappedfile.Queue
	Size        int64 // bytes of one slot
	SegmentSize int64 // bytes of one file, a multiple of Size
	// Possible reports whether the first slot of b can be an entry. A slot of zeros cannot.
	Possible func(b []byte) bool
}

// FindEnd returns the slot after the last entry. It reads the files and ignores what was appended since they were opened.
//
// A thorough search is for recovery: it reads the last three files from their start, as 3.1 does, and ends at the first slot
// that cannot be an entry. Otherwise a binary search finds the first empty slot of the last file that has an entry; only if
// the slot before it cannot be an entry, the thorough search follows.
func (f *Files) FindEnd(thorough bool) (int64, error) {
	segments := f.Segments()
	if len(segments) == 0 {
		return 0, nil
	}
	if !thorough {
		end, ok, err := f.searchEnd(segments)
		if err != nil || ok {
			return end, err
		}
	}
	last := segments[max(0, len(segments)-recoverFiles):]
	end := last[0].Start / f.Size
	for _, s := range last {
		n := int64(0)
		err := f.Read(s, func(b []byte) {
			for n = 0; int64(len(b)) >= f.Size && f.Possible(b); b = b[f.Size:] {
				n++
			}
		})
		end = s.Start/f.Size + n
		if err != nil || n < f.SegmentSize/f.Size {
			return end, err
		}
	}
	return end, nil
}

// searchEnd returns the first empty slot after the last entry. Ok reports whether the slot before it can be an entry, or no
// file has one.
func (f *Files) searchEnd(segments []mappedfile.SegmentInfo) (end int64, ok bool, err error) {
	for _, s := range slices.Backward(segments) {
		n := 0
		err := f.Read(s, func(b []byte) {
			n = sort.Search(len(b)/int(f.Size), func(i int) bool { return mappedfile.AllZero(b[i*int(f.Size):][:f.Size]) })
			ok = n > 0 && f.Possible(b[(n-1)*int(f.Size):])
		})
		if err != nil || n > 0 {
			return s.Start/f.Size + int64(n), ok, err
		}
	}
	return segments[0].Start / f.Size, true, nil
}

// Read calls use with the bytes of a file, which are valid only during the call, and perhaps again: see
// [mappedfile.Queue.WithSegment].
func (f *Files) Read(s mappedfile.SegmentInfo, use func(b []byte)) error {
	if err := f.WithSegment(s.Start, func(b []byte) error { use(b); return nil }); err != nil {
		return fmt.Errorf("read %s: %w", s.Name, err)
	}
	return nil
}

// ReadLast calls use with the last slot of a file that can be an entry. It does not call use if there is none.
func (f *Files) ReadLast(s mappedfile.SegmentInfo, use func(slot []byte)) error {
	return f.Read(s, func(b []byte) {
		for end := int64(len(b)) / f.Size * f.Size; end > 0; end -= f.Size {
			if slot := b[end-f.Size : end]; f.Possible(slot) {
				use(slot)
				return
			}
		}
	})
}

// AfterGap returns the first slot of the next file after a slot that no file holds, and end if there is no such file.
func (f *Files) AfterGap(slot, end int64) int64 {
	for _, s := range f.Segments() {
		if first := s.Start / f.Size; first > slot {
			return first
		}
	}
	return end
}

// CutAt returns the byte offset at which the files have to be cut so that slot and all later ones go. If the slot lies in a
// gap between two files, that is the end of the file before the gap.
func (f *Files) CutAt(slot int64) int64 {
	end := int64(0)
	for _, s := range f.Segments() {
		if s.Start <= slot*f.Size {
			end = s.Start + s.Length
		}
	}
	return min(slot*f.Size, end)
}

// Corrupt returns the error for a slot that cannot be an entry; reason says why not.
func (f *Files) Corrupt(file string, slot int64, reason error) error {
	return &mappedfile.CorruptError{File: file, Offset: slot * f.Size % f.SegmentSize, Err: reason}
}
