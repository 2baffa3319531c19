package mappedfile

import (
	"math/bits"
	"slices"
)

// Held returns about how many bytes the queue holds, up to the size of one segment. What Fill has skipped does not count.
func (q *Queue) Held() (bytes int64) {
	end, size := q.Written(), q.opts.SegmentSize
	for _, s := range slices.Backward(q.list()) {
		if end < s.end() {
			bytes += max(end-s.start, 0)
			continue
		}
		bytes += size - s.skipped.Load()
		if bytes >= size {
			return size
		}
	}
	return bytes
}

// lead returns how many bytes past the end [ReserveGrowing] reserves.
func (q *Queue) lead() int64 { return max(q.Held(), q.opts.leastLead()) }

func (o *Options) leastLead() int64 { return min(max(o.SegmentSize/4, PageSize), maxGrowth) }

// isYoung reports whether the queue holds too little for [ReserveGrowing] to take whole segments.
func (q *Queue) isYoung() bool {
	return q.opts.Reserve == ReserveGrowing && q.lead() < q.opts.SegmentSize/2
}

// isGrowing reports whether [ReserveGrowing] has yet to reserve the last blocks of s.
func (s *segment) isGrowing() bool {
	return s.q.opts.Reserve == ReserveGrowing && s.blocksEnd.Load() < s.q.opts.SegmentSize
}

// FirstBlocks returns how many bytes of disk the queue would need now to begin a segment.
func (q *Queue) FirstBlocks() int64 {
	switch {
	case q.opts.Reserve == ReserveStep:
		return min(q.opts.Step, q.opts.SegmentSize)
	case q.isYoung():
		return q.opts.leastLead()
	}
	return q.opts.SegmentSize
}

// lookAhead asks the background for what the appends will need after one that ends at end of s. The caller holds mu.
func (q *Queue) lookAhead(s *segment, end int64) {
	const longestStride = 16 << 20
	s.skipped.Store(0)
	young := q.isYoung()
	q.lookAt = s.end()
	if young || s.isGrowing() {
		q.lookAt = min(end+min(q.lead()/4, longestStride), s.end())
	}
	next := int64(-1)
	if !young && q.asked != s.end() {
		next, q.asked = s.end(), s.end()
	}
	q.bg.request(next)
}

// reserveLead gives blocks to the bytes that will be appended next. After a failure, the appends reserve their own and report it.
func (g *background) reserveLead() {
	q := g.q
	g.mu.Lock()
	s := q.find(q.Written())
	needsBlocks := s != nil && s.isGrowing()
	if !needsBlocks || g.held || !g.mayTakeDisk() {
		g.mu.Unlock()
		return
	}
	g.busy = true
	g.mu.Unlock()
	if err := s.reserveLead(); err != nil {
		q.opts.Logger.Debug("reserving blocks ahead", "file", s.name, "err", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.busy = false
	g.idle.Broadcast()
}

func (s *segment) reserveLead() error {
	q := s.q
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	s.blocksMu.Lock()
	defer s.blocksMu.Unlock()
	lead, end := q.lead(), q.Written()-s.start
	from := max(end, s.blocksEnd.Load())
	mostlyReserved := from-end > lead-lead/4
	if h.shared || end < 0 || mostlyReserved {
		return nil
	}
	if free, known := q.freeBytes(h.file); known {
		lead = min(lead, free/2) // other files need room too, and a failure would keep what it has got
	}
	to := min(end+lead, s.length.Load())
	if to < s.length.Load() {
		to -= to % pieceOf(lead)
	}
	if to <= from || q.scarce.Load() {
		return nil
	}
	if err := s.allocate(h.file, from, to-from); err != nil {
		return err
	}
	s.blocksEnd.Store(to)
	return nil
}

// settleEarly makes the name of a young queue's segment durable. Before the next segment, that would sync half a segment of data.
func (g *background) settleEarly() {
	q := g.q
	if !q.anyFresh.Load() || !q.opts.Ahead || !q.isYoung() {
		return
	}
	if !q.syncMu.TryLock() { // a sync is doing it
		return
	}
	defer q.syncMu.Unlock()
	_ = q.Settle() // the next append or roll meets the same failure
}

// pieceOf returns the size of the aligned pieces in which a lead is reserved and prepared.
func pieceOf(lead int64) int64 {
	return min(max(int64(1)<<bits.Len64(uint64(lead/8)), PageSize), hugePage)
}

// freeBytes returns the room on the disk of f. If f is nil or does not know, it asks for the queue's folder.
func (q *Queue) freeBytes(f File) (bytes int64, known bool) {
	measure := func() (Usage, error) { return FolderUsage(q.fsys, q.dir) }
	if m, ok := f.(measurer); ok {
		measure = m.Usage
	}
	u, err := checked(measure())
	return max(u.Total-u.Used, 0), err == nil
}
