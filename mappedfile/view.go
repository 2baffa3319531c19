package mappedfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// View is a borrowed part of a mapping. Its bytes stay mapped until Release, even after eviction, deletion, Close or
// truncation (which zeroes them). Release each view exactly once; releasing the zero View is allowed. Views do not
// allocate.
type View struct {
	b []byte
	h *handle
}

// Bytes returns the mapped bytes. They are read-only and valid until Release. Touch them only inside [Guard].
func (v View) Bytes() []byte { return v.b }

// Release ends the view. Releasing the last view of a removed segment unmaps it.
func (v View) Release() {
	if v.h != nil {
		v.h.release()
	}
}

// From returns v without its first n bytes. The result shares v's reference: it is valid until v is released, has no File,
// and its own Release does nothing.
func (v View) From(n int) View { return View{b: v.b[n:]} }

// File returns the path of the viewed file.
func (v View) File() string {
	if v.h == nil || v.h.seg == nil {
		return ""
	}
	return v.h.seg.name
}

// View returns n bytes at off. They must be within one segment and within Bounds; otherwise, and in a gap, the error is
// [ErrOutOfRange]. Errors from opening or mapping the file are passed on.
func (q *Queue) View(off int64, n int) (View, error) {
	end := q.committed.Load()
	if n < 0 || off > end || int64(n) > end-off {
		return View{}, q.outOfRange(off, n)
	}
	s := q.find(off)
	if s == nil {
		if n == 0 && off == end {
			return View{}, nil
		}
		return View{}, q.outOfRange(off, n)
	}
	return q.view(s, off-s.start, int64(n))
}

// ViewFrom returns the bytes from off to the end of the segment or of Bounds, whichever comes first. At the end of Bounds
// it returns an empty view.
func (q *Queue) ViewFrom(off int64) (View, error) {
	end := q.committed.Load()
	if off == end {
		return View{}, nil
	}
	s := q.find(off)
	if s == nil || off > end {
		return View{}, q.outOfRange(off, 0)
	}
	return q.view(s, off-s.start, min(s.length.Load(), end-s.start)-(off-s.start))
}

// ViewSegment returns the whole file that starts at start, or [ErrOutOfRange]. It ignores Bounds, so that recovery can
// look past the end.
func (q *Queue) ViewSegment(start int64) (View, error) {
	s := q.find(start)
	if s == nil || s.start != start {
		return View{}, q.outOfRange(start, 0)
	}
	return q.view(s, 0, s.length.Load())
}

// WithSegment calls f with the bytes that ViewSegment returns. If the mapping faults, as a hole does on a full tmpfs, it
// reads the file into memory and calls f again.
func (q *Queue) WithSegment(start int64, f func(b []byte) error) error {
	v, err := q.ViewSegment(start)
	if err != nil {
		return err
	}
	defer v.Release()
	err = Guard(v.File(), func() error { return f(v.Bytes()) })
	if v.h == nil || !errors.Is(err, ErrFault) {
		return err
	}
	b := make([]byte, len(v.Bytes()))
	if n, readErr := v.h.file.ReadAt(b, 0); n < len(b) { // the file was cut short, or the device fails
		return errors.Join(err, readErr)
	}
	return f(b)
}

// NonZeroEnd returns the offset after the last non-zero byte in the segment at start, but at least off. It skips holes and
// unwritten blocks without reading them. It returns [ErrOutOfRange] if the segment does not exist.
func (q *Queue) NonZeroEnd(start, off int64) (int64, error) {
	s := q.find(start)
	if s == nil || s.start != start {
		return 0, q.outOfRange(start, 0)
	}
	if off-start >= s.length.Load() {
		return off, nil // an empty file cannot be mapped
	}
	h, err := s.acquire()
	if err != nil {
		return 0, err
	}
	defer h.release()
	_, end, err := findNonZero(h.file, s.name, off-start, s.length.Load())
	if err != nil || end < 0 {
		return off, err
	}
	// Read the last non-zero chunk again to find the exact byte.
	from := max(off-start, end-scanChunk)
	b := make([]byte, end-from)
	n, err := h.file.ReadAt(b, from)
	if err != nil && !errors.Is(err, io.EOF) {
		return off, err
	}
	return start + from + int64(len(bytes.TrimRight(b[:n], "\x00"))), nil
}

func (q *Queue) view(s *segment, pos, n int64) (View, error) {
	if q.closed.Load() {
		return View{}, ErrClosed
	}
	if pos < 0 || n < 0 || pos+n > s.length.Load() {
		return View{}, q.outOfRange(s.start+pos, int(n))
	}
	if n == 0 {
		return View{}, nil
	}
	h, err := s.acquire()
	if err != nil {
		return View{}, err
	}
	if pos+n > int64(len(h.bytes)) {
		h.release()
		return View{}, q.outOfRange(s.start+pos, int(n))
	}
	return View{b: h.bytes[pos : pos+n : pos+n], h: h}, nil
}

func (q *Queue) outOfRange(off int64, n int) error {
	start, end := q.Bounds()
	return fmt.Errorf("%w: %d bytes at %d of %s, which has %d to %d", ErrOutOfRange, n, off, q.dir, start, end)
}
