package mappedfile

import "sync"

// stage buffers appended bytes of one segment until they are committed. Guarded by Queue.mu.
type stage struct {
	seg  *segment
	off  int64  // where b starts
	b    []byte // not longer than Options.StageSize
	idle []byte // the other buffer
	// busy is set while Commit writes the bytes before off without holding mu; done is signalled when that ends.
	busy bool
	done sync.Cond
}

// reset empties the buffer and positions it at off.
func (st *stage) reset(off int64) {
	st.wait()
	st.seg, st.off, st.b = nil, off, st.b[:0]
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

// stageBytes buffers b, committing first if the buffer is full. The caller holds mu.
func (q *Queue) stageBytes(s *segment, b []byte, off int64) error {
	st := &q.stage
	if st.b == nil {
		st.b, st.idle = make([]byte, 0, q.opts.StageSize), make([]byte, 0, q.opts.StageSize)
	}
	// Reserve the blocks now, so that the commit cannot fail on a full disk.
	h, err := s.acquireToWrite()
	if err != nil {
		return err
	}
	err = s.reserve(h.file, off-s.start, len(b))
	direct := h.unstaged || len(b) > q.opts.StageSize
	h.release()
	if err != nil {
		return err
	}
	if direct || st.seg != s || len(st.b)+len(b) > q.opts.StageSize {
		if err := q.commitLocked(); err != nil {
			return err
		}
		st.seg, st.off = s, off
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

// Commit writes [Staged] bytes to the file and makes them readable. In other modes it does nothing. A failure is final,
// like a failed sync.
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
	if err := q.failure(); err != nil { // the previous Commit may have lost the caller's bytes
		return err
	}
	if len(st.b) == 0 {
		return nil
	}
	// Appends use the other buffer while this one is written.
	s, b, off := st.seg, st.b, st.off
	st.b, st.idle = st.idle[:0], nil
	st.off += int64(len(b))
	st.busy = true
	q.mu.Unlock()
	err := q.writeStaged(s, b, off)
	q.mu.Lock()
	if err == nil {
		q.committedTo(off + int64(len(b)))
	} else {
		err = q.fail(err)
	}
	st.idle = b[:0]
	st.busy = false
	st.done.Broadcast()
	return err
}

// commitLocked writes out all staged bytes while holding mu.
func (q *Queue) commitLocked() error {
	st := &q.stage
	st.wait()
	if err := q.failure(); err != nil {
		return err
	}
	if len(st.b) == 0 {
		return nil
	}
	if err := q.writeStaged(st.seg, st.b, st.off); err != nil {
		return q.fail(err)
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
	q.bg.noteAppend(from, off)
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
