package mappedfile

import (
	"errors"
	"os"
)

// mapAfterUses is how often a segment is used without a mapping before it evicts another segment.
const mapAfterUses = 256

// staysUnmapped counts a use of the segment and reports whether it should go through a temporary descriptor. With more
// active queues than the budget holds, each new mapping would evict one that is needed soon.
func (s *segment) staysUnmapped() bool {
	o := &s.q.opts
	return o.Many && s.h.Load() == nil && o.Budget != nil && o.Budget.full() && s.unmappedUses.Add(1)%mapAfterUses != 0
}

// Peek is [Queue.View] for a short read. With Options.Many it may return a copy instead of mapping the segment. A copy
// has no File and does not show later writes.
func (q *Queue) Peek(off int64, n int) (View, error) {
	if s := q.find(off); s != nil && n > 0 && n <= PageSize && s.staysUnmapped() && int64(n) <= q.committed.Load()-off {
		if b := s.readUnmapped(off-s.start, n); b != nil {
			return View{b: b}, nil
		}
	}
	return q.View(off, n)
}

// readUnmapped returns n bytes at pos, or nil after any failure. Mapping the segment then reports the cause.
func (s *segment) readUnmapped(pos int64, n int) []byte {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if s.gone != nil {
		return nil
	}
	f, err := s.q.fsys.OpenFile(s.name, os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	b := make([]byte, n)
	if _, err := f.ReadAt(b, pos); errors.Join(err, f.Close()) != nil {
		return nil
	}
	return b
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

// readAheadFrom is how many bytes a segment must hold before its mapping uses read-ahead. In a nearly empty file,
// read-ahead only fills the page cache with zeros.
const readAheadFrom = 64 << 10

// limitReadAhead turns off read-ahead for the new mapping of a nearly empty segment.
func (h *handle) limitReadAhead() {
	if q := h.seg.q; q.opts.Many && q.written.Load()-h.seg.start < readAheadFrom {
		h.noReadAhead = h.m.Advise(0, len(h.bytes), Random) == nil
	}
}

// restoreReadAhead undoes limitReadAhead. The caller holds Queue.mu.
func (h *handle) restoreReadAhead() {
	h.noReadAhead = false
	_ = h.m.Advise(0, len(h.bytes), Normal) // a failure only costs time
}
