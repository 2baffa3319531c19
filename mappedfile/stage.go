package mappedfile

import "sync"

// stage buffers appended bytes of one segment until they are committed. Guarded by Queue.mu.
type stage struct {
	seg   *segment
	off   int64  // where b starts
	b     []byte // longer than Options.StageSize only after a failed commit
	spare []byte // the other buffer
	// held is a reference to the handle of the last append. It keeps the budget from closing the file before the commit.
	held *handle
	// busy is set while Commit writes the bytes before off without holding mu; done is signalled when that ends.
	busy bool
	done sync.Cond
}

// reset empties the buffer and positions it at off.
func (st *stage) reset(off int64) {
	st.wait()
	st.seg, st.off, st.b = nil, off, st.b[:0]
	st.hold(nil)
}

// hold replaces the held reference with the caller's reference to h, which may be nil.
func (st *stage) hold(h *handle) {
	if st.held != nil {
		st.held.release()
	}
	st.held = h
}

// wait blocks while a Commit is writing.
func (st *stage) wait() {
	for st.busy {
		st.done.Wait()
	}
}

// overwrite applies the part of a write at off that falls in the buffer, and returns the rest. It waits if Commit is
// writing those bytes.
func (st *stage) overwrite(b []byte, off int64) []byte {
	st.wait()
	if end := off + int64(len(b)); end > st.off {
		from := max(off, st.off)
		copy(st.b[from-st.off:end-st.off], b[from-off:])
		b = b[:from-off]
	}
	return b
}

// stageBytes buffers b, committing first if the buffer is full. If direct is set, it commits and then writes b at once.
// The caller holds mu.
func (q *Queue) stageBytes(s *segment, b []byte, off int64, direct bool) error {
	st := &q.stage
	if st.b == nil {
		st.b, st.spare = make([]byte, 0, q.opts.StageSize), make([]byte, 0, q.opts.StageSize)
	}
	if st.held == nil || st.held != s.h.Load() {
		// Commit first: opening may copy a hard-linked file, and the copy would miss a write in progress.
		if err := q.commitLocked(); err != nil {
			return err
		}
		h, err := s.acquireToWrite()
		if err != nil {
			return err
		}
		st.hold(h)
		st.seg, st.off = s, off
	}
	// Reserve the blocks now, so that the commit cannot fail on a full disk.
	if err := s.reserve(st.held.file, off-s.start, len(b)); err != nil {
		return err
	}
	direct = direct || st.held.unstaged || len(b) > q.opts.StageSize
	if direct || len(st.b)+len(b) > q.opts.StageSize {
		if err := q.commitLocked(); err != nil {
			return err
		}
	}
	if direct {
		if err := q.writeAtEnd(s, b, off, 0); err != nil {
			return err
		}
		st.off = off + int64(len(b))
		q.staged.Store(st.off)
		q.committedTo(st.off)
		return nil
	}
	st.b = append(st.b, b...)
	return nil
}

// Commit writes [Staged] bytes to the file and makes them readable, but only [Queue.Sync] makes them durable. In other modes
// Commit does nothing. A failure is final, like a failed sync, unless the process only lacks descriptors or mappings. The bytes
// stay buffered either way, and [Queue.Close] tries again to write them.
func (q *Queue) Commit() error {
	if q.opts.Mode != Staged {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	st := &q.stage
	st.wait()
	if err := q.failure(); err != nil { // the previous Commit may have failed on the caller's bytes
		return err
	}
	if len(st.b) == 0 {
		return nil
	}
	// Appends use the other buffer while this one is written.
	s, b, off := st.seg, st.b, st.off
	st.b, st.spare = st.spare[:0], nil
	st.off += int64(len(b))
	st.busy = true
	q.mu.Unlock()
	err := q.writeStaged(s, b, off)
	q.mu.Lock()
	if err == nil {
		q.committedTo(off + int64(len(b)))
		st.spare = b[:0]
	} else { // put the bytes back in front of the newer ones
		st.off, st.b, st.spare = off, append(b, st.b...), st.b[:0]
		err = q.failUnlessShortage(err)
	}
	st.busy = false
	st.done.Broadcast()
	return err
}

// commitLocked writes out all staged bytes while holding mu.
func (q *Queue) commitLocked() error {
	q.stage.wait()
	if err := q.failure(); err != nil {
		return err
	}
	if err := q.emptyStage(); err != nil {
		return q.failUnlessShortage(err)
	}
	return nil
}

// emptyStage writes the buffer, even in a queue that has failed. The caller holds mu.
func (q *Queue) emptyStage() error {
	st := &q.stage
	st.wait()
	if len(st.b) == 0 {
		return nil
	}
	if err := q.writeStaged(st.seg, st.b, st.off); err != nil {
		return err
	}
	st.off += int64(len(st.b))
	st.b = st.b[:0]
	q.committedTo(st.off)
	return nil
}

// committedTo makes the bytes before off readable.
func (q *Queue) committedTo(off int64) {
	from := q.committed.Swap(off)
	if q.opts.Committed != nil {
		q.opts.Committed()
	}
	q.bg.trackAppend(from, off)
}

func (q *Queue) writeStaged(s *segment, b []byte, off int64) error {
	h, err := s.acquireToWrite()
	if err != nil {
		return err
	}
	defer h.release()
	_, err = h.file.WriteAt(b, off-s.start)
	return err
}
