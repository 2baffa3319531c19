package mappedfile

import (
	"errors"
	"io"
	"os"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// mapAfterUses is how often a segment is used without a mapping before it evicts another segment.
const mapAfterUses = 256

// staysUnmapped counts a use of the segment and reports whether it should go through a temporary descriptor. With more
// active queues than the budget holds, each new mapping would evict one that is needed soon.
func (s *segment) staysUnmapped() bool {
	return s.q.opts.Many && s.h.Load() == nil && s.q.wouldEvict() && s.unmappedUses.Add(1)%mapAfterUses != 0
}

// Peek is [Queue.View] for a short read. With Options.Many it may return a copy instead of mapping the segment. A copy
// has no File and does not show later writes.
func (q *Queue) Peek(off int64, n int) (View, error) {
	if s := q.find(off); s != nil && n > 0 && n <= PageSize && s.staysUnmapped() {
		if b := make([]byte, n); q.ReadAt(b, off) == nil { // after a failure, mapping the segment reports the cause
			return View{b: b}, nil
		}
	}
	return q.View(off, n)
}

// ReadAt fills b with the bytes that [Queue.View] would return, through a temporary descriptor. It suits scattered reads,
// because it evicts no mapping and does not load the surrounding pages.
func (q *Queue) ReadAt(b []byte, off int64) error {
	s := q.find(off)
	if s == nil || int64(len(b)) > min(q.committed.Load(), s.start+s.length.Load())-off {
		return q.outOfRange(off, len(b))
	}
	f, err := s.openToRead()
	if err != nil {
		return err
	}
	SetReadAhead(f, false)
	_, err = f.ReadAt(b, off-s.start)
	return errors.Join(err, f.Close())
}

func (s *segment) openToRead() (f File, err error) {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if s.gone != nil {
		return nil, s.gone
	}
	err = s.q.withFiles(func() (err error) { f, err = s.q.fsys.OpenFile(s.name, os.O_RDONLY, 0); return err })
	return f, err
}

// Evict unmaps the segment that contains off, once its views are released. A pass over many segments calls it to free
// their page tables, which take 2 MiB for each GiB. The next use maps the segment again. The segment that is
// being appended to may stay mapped until the next append.
func (q *Queue) Evict(off int64) {
	if s := q.find(off); s != nil {
		s.drop()
	}
}

// writeUnmapped writes through a temporary descriptor and reports whether it tried to. The caller holds Queue.mu.
func (s *segment) writeUnmapped(b []byte, pos int64) (bool, error) {
	s.openMu.Lock() // opening replaces a hard-linked file, so no reader may map it meanwhile
	defer s.openMu.Unlock()
	if s.gone != nil || s.handles.Load() > 0 {
		return false, nil
	}
	var f File
	err := s.q.withFiles(func() (err error) { f, err = s.q.fsys.OpenFile(s.name, os.O_RDWR, 0); return err })
	if err != nil {
		return true, err
	}
	size, err := f.Size()
	if err == nil && size != s.length.Load() { // writing would hide that the file was cut; mapping reports it
		return false, f.Close()
	}
	if err == nil {
		err = s.reserve(f, pos, len(b))
	}
	if err == nil {
		_, err = f.WriteAt(b, pos)
		s.needsFileSync.Store(true)
	}
	return true, errors.Join(err, f.Close())
}

// SetReadAhead turns the kernel's read-ahead for an open file on or off. It ignores files that are not the operating
// system's. In a nearly empty queue file, read-ahead would cache about 100 KiB of zeros.
func SetReadAhead(f io.ReaderAt, on bool) {
	if f, ok := f.(interface{ Fd() uintptr }); ok {
		osfs.SetReadAhead(f.Fd(), on)
	}
}

// readAheadFrom is how many bytes a segment must hold before its mapping uses read-ahead. In a nearly empty file,
// read-ahead only fills the page cache with zeros.
const readAheadFrom = 64 << 10

// limitReadAhead turns off read-ahead for the new mapping of a nearly empty segment.
func (h *handle) limitReadAhead() {
	if q := h.seg.q; q.opts.Many && q.Written()-h.seg.start < readAheadFrom {
		h.noReadAhead = h.m.Advise(0, len(h.bytes), Random) == nil
	}
}

// restoreReadAhead undoes limitReadAhead. The caller holds Queue.mu.
func (h *handle) restoreReadAhead() {
	h.noReadAhead = false
	_ = h.m.Advise(0, len(h.bytes), Normal) // a failure only costs time
}
