package mappedfile

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
)

// zeroByWriting is the largest stale range, in bytes, that is overwritten instead of truncated.
const zeroByWriting = 1 << 20

// TruncateAfter durably ends the queue at off. It removes the segments that start at or after off, newest first, and
// zeroes the rest of the last one. A segment that starts at off after a gap stays, empty, because only its name records
// the end. If off is at or before the start, the queue restarts empty at off.
//
// It returns [ErrOutOfRange] if off is in a gap or past the last file. A failure while cutting is final, like a failed
// sync, because old bytes may follow the new end.
func (q *Queue) TruncateAfter(off int64) error { return q.truncate(off, q.zeroFrom) }

// truncate ends the queue at off. It calls erase to remove the bytes of the last segment from a position on.
func (q *Queue) truncate(off int64, erase func(s *segment, pos int64) error) error {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	segs := q.list()
	removesAll := len(segs) == 0 || off <= segs[0].start
	inRange := off >= 0 && (removesAll || q.holds(off))
	if !inRange {
		return fmt.Errorf("%w: truncate %s at %d", ErrOutOfRange, q.dir, off)
	}
	if q.opts.Mode == Staged {
		if err := q.commitLocked(); err != nil {
			return err
		}
	}
	q.setPositions(off, min(q.flushed.Load(), off)) // hide the bytes from readers first
	if err := q.cut(off, erase); err != nil {
		return q.fail(fmt.Errorf("truncate %s at %d: %w", q.dir, off, err))
	}
	if len(q.list()) == 0 {
		q.flushed.Store(off)
		return nil
	}
	return q.syncTo(off)
}

func (q *Queue) cut(off int64, erase func(s *segment, pos int64) error) error {
	defer q.bg.hold()()
	if ahead := q.bg.cancelSegment(); ahead != nil {
		if err := q.removeFile(ahead, ErrOutOfRange); err != nil {
			return err
		}
	}
	for i, s := range slices.Backward(q.list()) {
		// Without a segment that starts at off after a gap, the queue would end before the gap.
		marksEnd := s.start == off && i > 0 && q.list()[i-1].end() != off
		if s.start < off || marksEnd {
			break
		}
		if i == 0 { // the next Open would take an expired file for the end
			if err := q.removeExpired(); err != nil {
				return err
			}
		}
		q.remove(s)
		if err := q.removeFile(s, ErrOutOfRange); err != nil {
			return err
		}
	}
	s := q.find(off)
	if s == nil {
		return nil
	}
	s.forgetLead()
	return erase(s, off-s.start)
}

// zeroFrom durably zeroes s from pos to its end.
func (q *Queue) zeroFrom(s *segment, pos int64) (err error) {
	s.openMu.Lock() // no new mapping meanwhile
	defer s.openMu.Unlock()
	f, err := s.openToChange()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	length := s.length.Load()
	lo, hi, err := findNonZero(f, s.name, pos, length)
	if err != nil || lo < 0 {
		return err
	}
	defer func() {
		if err != nil {
			markStale(f, lo, hi)
		}
	}()
	if hi-lo > zeroByWriting {
		s.drop()
		if s.handles.Load() == 0 { // truncating is safe only without mappings
			if err := q.cutAndGrow(s, f, pos, length); !inuse.Is(err) { // by another program
				return err
			}
		}
	}
	if err := writeZeros(f, lo, hi, nil); err != nil {
		return err
	}
	return f.Sync()
}

// markStale puts a nonzero byte into the first and the last chunk of [lo, hi), after zeroing them has failed. The zeros may
// be in the page cache only, and the next truncation would find nothing to erase.
func markStale(f File, lo, hi int64) {
	for _, end := range [...]int64{min(lo-lo%scanChunk+scanChunk, hi), hi} {
		_, _ = f.WriteAt([]byte{0xFF}, end-1) // the caller reports the first failure
	}
}

func (q *Queue) cutAndGrow(s *segment, f File, pos, length int64) error {
	// Both calls must run. A cut that reports a failure may still have shortened the file, and the queue relies on its length.
	if err := errors.Join(f.Truncate(pos), f.Truncate(length)); err != nil {
		return err
	}
	clear(s.reserved)
	if s.whole {
		if err := f.Allocate(0, length); err != nil {
			return err
		}
	}
	if q.opts.Reserve == ReserveZero {
		if err := writeZeros(f, pos, length, nil); err != nil {
			return err
		}
	}
	return f.Sync()
}

// DeleteBefore removes the segments that end at or before off, oldest first, and returns their names. It keeps the segment
// being written, and syncs first if nothing durable would remain. Each removal is durable before the next starts. Views
// stay valid. A file that cannot be removed leaves the queue, and the next call removes it before any other.
func (q *Queue) DeleteBefore(off int64) (names []string, err error) {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	if err := q.writable(); err != nil {
		return nil, err
	}
	if err := q.removeExpired(); err != nil {
		return nil, err
	}
	for {
		q.mu.Lock()
		if err := q.writable(); err != nil {
			q.mu.Unlock()
			return names, err
		}
		segs := q.list()
		if len(segs) < 2 || segs[0].end() > off || segs[1].start >= q.committed.Load() {
			q.mu.Unlock()
			return names, nil
		}
		if q.flushed.Load() <= segs[1].start { // a power cut could leave no file, and the queue would restart at 0
			q.mu.Unlock()
			if err := q.syncTo(q.committed.Load()); err != nil {
				return names, err
			}
			continue
		}
		s := segs[0]
		q.remove(s)
		q.mu.Unlock()
		q.expire(s)
		if err := q.removeExpired(); err != nil {
			return names, err
		}
		names = append(names, s.name)
	}
}

// Repair durably fixes each [ShortSegment] and [EmptySegment] that Open found, and returns what it did. It removes empty
// files at the end and extends other short files with zeros.
func (q *Queue) Repair() ([]Notice, error) {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return nil, err
	}
	var done []Notice
	segs := q.list()
	last := len(segs) - 1
	for ; last >= 0 && segs[last].length.Load() == 0; last-- {
		s := segs[last]
		q.remove(s)
		if err := q.removeFile(s, ErrOutOfRange); err != nil {
			return done, q.fail(err)
		}
		done = append(done, Notice{Kind: EmptySegment, File: s.name, From: s.start, To: s.end(), Text: "removed empty " + s.name})
	}
	for _, s := range segs[:last+1] {
		length := s.length.Load()
		if length == q.opts.SegmentSize {
			continue
		}
		if err := q.lengthen(s); err != nil {
			return done, q.fail(err)
		}
		done = append(done, Notice{Kind: ShortSegment, File: s.name, From: s.start + length, To: s.end(), Text: fmt.Sprintf(
			"extended %s from %d to %d bytes with zeros", s.name, length, q.opts.SegmentSize)})
	}
	if len(done) == 0 {
		return nil, nil
	}
	if err := q.syncDir(); err != nil {
		return done, q.fail(err)
	}
	return done, nil
}

func (q *Queue) lengthen(s *segment) (err error) {
	s.openMu.Lock()
	defer s.openMu.Unlock()
	s.drop() // the mapping is too short
	f, err := s.openToChange()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.Truncate(q.opts.SegmentSize); err != nil {
		return err
	}
	if q.opts.Reserve == ReserveWhole || q.opts.Reserve == ReserveZero {
		if err := f.Allocate(0, q.opts.SegmentSize); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	s.length.Store(q.opts.SegmentSize)
	return nil
}
