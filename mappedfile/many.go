package mappedfile

import (
	"errors"
	"os"
)

// mapAfterWrites is how often a segment is written without a mapping before it evicts another segment.
const mapAfterWrites = 256

// writeUnmapped writes to an unmapped segment through a temporary descriptor if the budget is used up. Otherwise writes to
// more queues than the budget holds would each evict a mapping that is needed soon. It reports whether it tried to write.
// The caller holds Queue.mu.
func (s *segment) writeUnmapped(b []byte, pos int64) (bool, error) {
	budget := s.q.opts.Budget
	if budget == nil || !budget.full() {
		return false, nil
	}
	if s.unmappedWrites++; s.unmappedWrites%mapAfterWrites == 0 {
		return false, nil
	}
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
