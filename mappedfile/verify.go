package mappedfile

import (
	"fmt"
	"os"
	"slices"
)

// Err returns the failure after which the queue refuses all writes, or nil.
func (q *Queue) Err() error { return q.failure() }

// VerifyFiles checks that no other program has removed, replaced or cut the last segment, or one that ends after from.
// Writes to such a file would succeed and be lost, so the queue then fails for good. Mapped bytes stay readable.
//
// Only a directory from [OpenDir] is checked.
func (q *Queue) VerifyFiles(from int64) error {
	if _, ok := q.fsys.(osFS); !ok {
		return nil
	}
	segs := q.list()
	for i, s := range slices.Backward(segs) {
		if s.end() <= from && i < len(segs)-1 {
			break
		}
		if s.displaced() {
			return q.fail(fmt.Errorf("%s was removed, replaced or cut short while in use: read the remaining messages, then restart", s.name))
		}
	}
	return nil
}

// displaced reports whether the segment's name is known to lead to no file, a shorter one, or another than the mapped one.
func (s *segment) displaced() bool {
	s.openMu.Lock() // the queue itself removes and replaces no file meanwhile
	defer s.openMu.Unlock()
	if s.gone != nil {
		return false
	}
	named, err := s.q.fsys.OpenFile(s.name, os.O_RDONLY, 0)
	if err != nil {
		return isNotExist(err)
	}
	defer func() { _ = named.Close() }() // nothing was written through it
	want := s.length.Load()              // first, because the queue may extend a short file meanwhile
	if size, err := named.Size(); err == nil && size < want {
		return true
	}
	h := s.h.Load()
	if h == nil || !h.tryAcquire() {
		return false
	}
	defer h.release()
	_, open := h.file.(osFile)
	return open && !h.shared && !sameFile(h.file, named)
}
