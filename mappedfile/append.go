package mappedfile

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/prefetch"
)

// Append writes b at the end and returns the offset of its first byte. At a segment boundary it creates the next segment.
// After an error, nothing is written and the end is unchanged. If the disk has kept some of the bytes, the next call erases them,
// even one without bytes.
//
// It returns [ErrSegmentFull] if b does not fit in the rest of the segment, and [ErrFault] for a fault in the mapping. A
// full disk matches syscall.ENOSPC; a later call may succeed. After a failed sync, Append returns that sync's error.
func (q *Queue) Append(b []byte) (off int64, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return 0, err
	}
	off = q.Written()
	if len(b) == 0 {
		return off, q.eraseTorn()
	}
	end := off + int64(len(b))
	if q.fillRunway(len(b), func(dst []byte) { q.copyHeadLast(dst, b, q.opts.HeadLast) }) {
		return off, nil
	}
	if int64(len(b)) > q.Remaining() {
		return 0, ErrSegmentFull
	}
	if err := q.put(b, off, false); err != nil {
		return 0, err
	}
	q.advance(end)
	if q.opts.Mode != Staged {
		q.bg.trackAppend(off, end)
	}
	if q.opts.Many && off/settleEvery != end/settleEvery {
		q.settleSoon(end)
	}
	q.startRunway(end)
	return off, nil
}

// Fill writes b at the end and skips the rest of the segment. It returns the same errors as [Queue.Append], and the
// end is then unchanged.
func (q *Queue) Fill(b []byte) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	off, left := q.Written(), q.Remaining()
	if len(b) == 0 && left == q.opts.SegmentSize {
		return nil
	}
	if int64(len(b)) > left {
		return ErrSegmentFull
	}
	q.endRunway()
	q.bg.claimUpTo(off + left) // keeps zeros from overwriting a later WriteAt
	if err := q.writeLast(b, off); err != nil {
		return err
	}
	if s := q.find(off); s != nil {
		s.skipped.Store(left - int64(len(b)))
	}
	if q.opts.Mode == Staged {
		q.stage.reset(off + left)
		q.staged.Store(off + left)
		q.committedTo(off + left)
		return nil
	}
	q.advance(off + left)
	return nil
}

// writeLast writes the staged bytes and then b to the file. It never buffers b: if the commit failed, the next append would
// follow b in the same segment.
func (q *Queue) writeLast(b []byte, off int64) error {
	if len(b) > 0 {
		return q.put(b, off, true)
	}
	if err := q.eraseTorn(); err != nil {
		return err
	}
	return q.commitLocked()
}

// WriteAt overwrites existing bytes within one segment. The pages count as dirty until the next Sync. It returns
// [ErrOutOfRange] for bytes that were never appended, and otherwise the errors of [Queue.Append].
func (q *Queue) WriteAt(b []byte, off int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	end, s := q.Written(), q.find(off)
	if s == nil || off+int64(len(b)) > min(end, s.end()) {
		return q.outOfRange(off, len(b))
	}
	if len(b) == 0 {
		return nil
	}
	if q.opts.Mode == Staged {
		if b = q.stage.overwrite(b, off); len(b) == 0 {
			return nil
		}
	}
	if s.mayBeNewlyLinked() {
		s.dropIfLinked()
	}
	err := q.write(s, b, off-s.start, 0)
	if n := min(int64(len(b)), s.length.Load()-(off-s.start)); n > 0 { // a failed write may have changed some bytes
		q.markDirty(s, off-s.start, int(n))
	}
	return err
}

// markDirty makes the next sync cover n bytes at pos of s.
func (q *Queue) markDirty(s *segment, pos int64, n int) {
	q.dirtyMu.Lock()
	s.dirty.add(pos, n, q.opts.SegmentSize)
	q.anyDirty.Store(true)
	q.dirtyMu.Unlock()
}

// put writes b at the end, creating the segment if needed. The caller has checked that b fits. For direct, see stageBytes.
func (q *Queue) put(b []byte, off int64, direct bool) error {
	q.endRunway()
	s := q.find(off)
	if s == nil {
		var err error
		if s, err = q.roll(off - off%q.opts.SegmentSize); err != nil {
			return err
		}
	}
	if s.length.Load() != q.opts.SegmentSize {
		return fmt.Errorf("append to %s before it is repaired: %w", q.dir, q.wrongLength(s))
	}
	q.bg.claimUpTo(off + int64(len(b))) // before the background wakes, which would zero these bytes first
	if end := off + int64(len(b)); end > q.lookAt {
		q.lookAhead(s, end)
	}
	if q.tornEnd > 0 {
		if err := q.eraseTorn(); err != nil {
			return err
		}
	}
	if q.opts.Mode == Staged {
		return q.stageBytes(s, b, off, direct)
	}
	q.bg.prepareSkipped(s, off, off+int64(len(b)))
	return q.writeAtEnd(s, b, off, min(q.opts.HeadLast, len(b)))
}

// write reserves the blocks and writes b to the file. In a mapping, the first head bytes are written last.
func (q *Queue) write(s *segment, b []byte, pos int64, head int) error {
	if s.length.Load() < pos+int64(len(b)) {
		return q.wrongLength(s)
	}
	if head == 0 && s.staysUnmapped() {
		if tried, err := s.writeUnmapped(b, pos); tried || err != nil {
			return err
		}
	}
	h, err := s.acquireToWrite()
	if err != nil {
		return err
	}
	defer h.release()
	if h.noReadAhead && pos+int64(len(b)) >= readAheadFrom {
		h.restoreReadAhead()
	}
	if err := s.reserve(h.file, pos, len(b)); err != nil {
		return err
	}
	if q.opts.Mode != Mapped {
		_, err := h.file.WriteAt(b, pos)
		return err
	}
	if err := Guard(s.name, func() error { q.copyHeadLast(h.bytes[pos:], b, head); return nil }); err != nil {
		return WriteFault(h.file, int64(len(h.bytes)), err)
	}
	prefetchNext(h.bytes[pos:], len(b))
	return nil
}

// copyHeadLast copies src to dst, which must be long enough. It copies the first head bytes of each piece last.
func (q *Queue) copyHeadLast(dst, src []byte, head int) {
	for len(src) > 0 {
		n := len(src)
		if head > 0 && q.opts.Piece != nil {
			n = min(max(q.opts.Piece(src), 1), n)
		}
		h := min(head, n)
		copy(dst[h:n], src[h:])
		copy(dst[:h], src)
		dst, src = dst[n:], src[n:]
	}
}

// prefetchNext prepares for the append after the first n bytes of rest, which usually has the same length.
func prefetchNext(rest []byte, n int) { prefetch.Bytes(rest[n:min(len(rest), n+min(n, maxPrefetch))]) }

// maxPrefetch limits a prefetch, in bytes. For longer copies the processor reads ahead by itself.
const maxPrefetch = 4 << 10

// roll adds the segment at start to the list. It uses the prepared segment or creates one.
func (q *Queue) roll(start int64) (*segment, error) {
	// Make the earlier names durable first, so that a power cut cannot leave a gap.
	q.doubtFoundSegment()
	if err := q.syncNewSegments(); err != nil {
		return nil, err
	}
	if len(q.list()) == 0 { // the files that Clear left may have this name
		if err := q.removeExpired(); err != nil {
			return nil, err
		}
	}
	s := q.bg.claimSegment(start)
	if s == nil {
		var err error
		if s, err = q.createSegment(start, false); err != nil {
			return nil, err
		}
	}
	s.modTime = time.Now()
	q.insert(s)
	return s, nil
}

// createSegment creates a file at full length, reserves its blocks and maps it. If durable is set, it syncs the length and
// the name; otherwise syncNewSegments does that later. A failure leaves no file.
func (q *Queue) createSegment(start int64, durable bool) (*segment, error) {
	s := &segment{q: q, start: start, name: q.pathOf(start), modTime: time.Now()}
	s.length.Store(q.opts.SegmentSize)
	newDir := !q.dirExists
	if newDir {
		if err := q.withFiles(func() error { return q.fsys.MkdirAll(q.dir, dirPerm) }); err != nil {
			return nil, err
		}
	}
	var f File
	err := q.withFiles(func() (err error) { f, err = q.createFile(s); return err })
	if err != nil {
		return nil, err
	}
	if durable {
		if err = f.Sync(); err == nil { // a failure is not final, because the file is discarded
			err = q.syncDir()
		}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), q.discard(s.name))
	}
	h, err := s.adopt(f, ReadWrite)
	if err != nil {
		return nil, errors.Join(err, q.discard(s.name))
	}
	h.release()
	q.made.Store(true)
	if !durable {
		q.freshMu.Lock()
		q.newDirs = q.newDirs || newDir
		q.fresh = append(q.fresh, s)
		q.anyFresh.Store(true)
		q.freshMu.Unlock()
	}
	if newDir {
		q.dirExists = true
	}
	return s, nil
}

// writeZeros zeroes [from, to) of f. The buffer zeros may be nil.
func writeZeros(f File, from, to int64, zeros []byte) error {
	if zeros == nil {
		zeros = make([]byte, min(scanChunk, max(to-from, 0)))
	}
	for from < to {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-from)], from)
		if err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}
