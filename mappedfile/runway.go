package mappedfile

// runway is a stretch of mapped bytes after the end of a queue in which an append only has to copy. Its blocks are
// reserved, no zeros will be written there, and the background needs no signal. BenchmarkStore in package bench shows the
// gain for short records. The zero value is empty. Guarded by Queue.mu.
type runway struct {
	h   *handle // holds a reference, which spares each append two atomic operations
	end int64
}

// startRunway finds the runway after a successful append that ended at off. The old one must have ended.
func (q *Queue) startRunway(off int64) {
	if q.opts.Mode != Mapped || q.opts.Many || q.opts.ZeroAhead > 0 || !q.mayZero() {
		return
	}
	s, part := q.find(off-1), q.bg.populatePart()
	h := s.h.Load()
	if h == nil || h.shared || part <= 0 {
		return
	}
	if !h.tryAcquire() {
		return
	}
	reservedEnd := s.start + s.blocksEnd.Load()
	preparedEnd := min(q.bg.readied.Load(), q.bg.unprepared.next())
	nextSignal := min(q.lookAt, off-off%part+part)
	q.runway = runway{h, min(reservedEnd, preparedEnd, nextSignal)}
}

// endRunway releases the runway's mapping.
func (q *Queue) endRunway() {
	if q.runway.h != nil {
		q.runway.h.release()
		q.runway = runway{}
	}
}

// AppendInPlace appends n bytes that fill writes straight into the mapping. It works only on prepared pages. If it returns
// false, nothing is appended, though fill may have run: pass the same bytes to [Queue.Append], which also reports errors.
// The function fill must not keep b or use the queue. [Options].HeadLast is its concern.
func (q *Queue) AppendInPlace(n int, fill func(b []byte)) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return n > 0 && q.writable() == nil && q.fillRunway(n, fill)
}

// fillRunway is AppendInPlace for a caller that holds mu.
func (q *Queue) fillRunway(n int, fill func(b []byte)) bool {
	h, off := q.runway.h, q.Written()
	if int64(n) >= q.runway.end-off || h.seg.h.Load() != h {
		return false
	}
	rest := h.bytes[off-h.seg.start:]
	err := Guard(h.seg.name, func() error { fill(rest[:n:n]); return nil })
	prefetchNext(rest, n)
	if err == nil {
		q.advance(off + int64(n))
	}
	return err == nil
}
