// Package slots reads files that consist of entries of one fixed length. The transaction state table and the redo log of
// RocketMQ 3.1 have this form: numbered files of equal length, zeros where nothing was written yet, and no checksum.
//
// The packages txstate and redolog know what an entry means; this package knows where entries start and end. It does not
// lock: the caller protects the bytes that a method reads.
package slots

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// recoverFiles is how many of the last files a thorough search for the end reads, as 3.1 does.
const recoverFiles = 3

// Files are the files of one table. A slot is counted from the start of the table: (file start + position) / Size.
type Files struct {
	*mappedfile.Queue
	Format
	Logger *slog.Logger // never nil
}

// FindEnd returns the slot after the last entry. It reads the files and ignores what was appended since they were opened.
//
// A thorough search reads the last three files from their start, as 3.1 does, and ends at the first slot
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
		if err != nil || n < f.SegmentSize()/f.Size {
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

// ViewNext returns the first slot from one slot up to another that a file holds, and a view of the slots from there on. If there is
// none, the slot is end and the view is empty.
func (f *Files) ViewNext(from, end int64) (int64, mappedfile.View, error) {
	for ; from < end; from = f.afterGap(from, end) {
		v, err := f.ViewFrom(from * f.Size)
		if err == nil && int64(len(v.Bytes())) >= f.Size {
			return from, v, nil
		}
		v.Release()
		if err != nil && !errors.Is(err, mappedfile.ErrOutOfRange) {
			return from, mappedfile.View{}, err
		}
	}
	return end, mappedfile.View{}, nil
}

// afterGap returns the first slot of the next file after a slot that no file holds, and end if there is no such file.
func (f *Files) afterGap(slot, end int64) int64 {
	for _, s := range f.Segments() {
		if first := s.Start / f.Size; first > slot {
			return first
		}
	}
	return end
}

// Expired lists the oldest files whose last entry points before logStart, where the commit log begins. The last file never counts.
// A file without a possible entry counts only together with a later one. If needed is not nil, it gets the slots of each such file,
// and may keep that file and all later ones.
func (f *Files) Expired(logStart int64, needed func(first, end int64) (bool, error)) ([]mappedfile.SegmentInfo, error) {
	segments, n := f.Segments(), 0
	for i, s := range segments[:max(0, len(segments)-1)] {
		last, err := f.lastOffset(s)
		if err != nil || last >= logStart {
			return segments[:n], err
		}
		if last < 0 {
			continue
		}
		if needed != nil {
			stays, err := needed(s.Start/f.Size, (s.Start+f.SegmentSize())/f.Size)
			if err != nil || stays {
				return segments[:n], err
			}
		}
		n = i + 1
	}
	return segments[:n], nil
}

// lastOffset returns the commit log offset in the last slot of a file that can be an entry, or -1 if there is none.
func (f *Files) lastOffset(s mappedfile.SegmentInfo) (int64, error) {
	last := int64(-1)
	err := f.Read(s, func(b []byte) {
		for end := int64(len(b)) / f.Size * f.Size; end > 0; end -= f.Size {
			if slot := b[end-f.Size : end]; f.Possible(slot) {
				last = f.Offset(slot)
				return
			}
		}
	})
	return last, err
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
	return &mappedfile.CorruptError{File: file, Offset: slot * f.Size % f.SegmentSize(), Err: reason}
}
